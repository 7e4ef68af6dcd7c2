package storage

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// identityDocument is node.json:
//
//	{
//	  "level": 1,                            of the cluster; for all files in the directory
//	  "nodeId": "n1",
//	  "incarnation": "5f0c...32 hexadecimal digits",
//	  "clusterId": "...",                    absent if unknown
//	  "incarnations": {"n2": "...", ...},    absent if empty
//	  "unusable": "...",                     absent if a node may start with this data
//	  "filesCreated": true
//	}
//
// The file needs no checksum, because it is replaced atomically and its values are cross-checked.
// Before the node may vote, each value is compared with the configuration, the other files or the
// other members.
type identityDocument struct {
	Identity
	// FilesCreated is true once the log and stable.bolt exist. From then on, a missing file means
	// data loss and is not recreated.
	FilesCreated bool `json:"filesCreated"`
	// Version is only read. It marks a directory from before the cluster levels; see Convert.
	Version int `json:"version,omitempty"`
}

// identityFileStore keeps the identity in node.json.
type identityFileStore struct {
	dir string

	mu           sync.Mutex // one Save at a time
	filesCreated bool       // the last value loaded or saved

	level atomic.Uint32 // the cluster level in the file
}

var _ IdentityStore = (*identityFileStore)(nil)

// Load implements IdentityStore.
func (s *identityFileStore) Load() (Identity, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, err := os.ReadFile(filepath.Join(s.dir, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, false, nil
	}
	if err != nil {
		return Identity{}, false, err
	}
	document, err := decodeIdentity(data)
	if err != nil {
		return Identity{}, false, err
	}
	// A node saves its cluster ID only after the files were created. So a cluster ID proves that they
	// existed, even if FilesCreated is damaged. Otherwise Open would delete them.
	s.filesCreated = document.FilesCreated || document.ClusterID != ""
	s.level.Store(uint32(document.Level))
	return document.Identity, true, nil
}

// Save implements IdentityStore.
func (s *identityFileStore) Save(identity Identity) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saveLocked(identity)
}

// markFilesCreated records in node.json that Raft's files exist.
func (s *identityFileStore) markFilesCreated(identity Identity) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.filesCreated = true
	return s.saveLocked(identity)
}

func (s *identityFileStore) saveLocked(identity Identity) error {
	data, err := json.MarshalIndent(identityDocument{Identity: identity, FilesCreated: s.filesCreated}, "", "  ")
	if err != nil {
		return err
	}
	if err = replaceFile(s.dir, identityFile, append(data, '\n')); err == nil {
		s.level.Store(uint32(identity.Level))
	}
	return err
}

// decodeIdentity parses node.json. It ignores unknown fields, which a newer build may have added.
func decodeIdentity(data []byte) (identityDocument, error) {
	var document identityDocument
	if err := json.Unmarshal(data, &document); err != nil {
		return identityDocument{}, damaged("%s cannot be read: %v", identityFile, err)
	}
	return document, document.check()
}

func (d identityDocument) check() error {
	if d.Level == 0 && d.Version == 1 {
		return ErrOldFormat
	}
	if d.Level < 1 {
		return damaged("%s has no level", identityFile)
	}
	if d.NodeID == "" {
		return damaged("%s has no node ID", identityFile)
	}
	if random, err := hex.DecodeString(d.Incarnation); err != nil || len(random) != incarnationBytes {
		return damaged("%s has the incarnation %q, which is not %d hexadecimal digits", identityFile, d.Incarnation, 2*incarnationBytes)
	}
	return nil
}

// replaceFile replaces the content of a file atomically. The new content is durable when it
// returns.
func replaceFile(dir, name string, content []byte) error {
	temporary := filepath.Join(dir, name+temporarySuffix)
	if err := writeSynced(temporary, content); err != nil {
		return err
	}
	if err := os.Rename(temporary, filepath.Join(dir, name)); err != nil {
		return err
	}
	return syncPath(dir)
}

func writeSynced(path string, content []byte) (err error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if _, err := file.Write(content); err != nil {
		return err
	}
	return file.Sync()
}

// syncPath calls fsync on a file or a directory.
func syncPath(path string) (err error) {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return file.Sync()
}
