package storage

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// snapshotReadBytes is the size of one read of a snapshot. Without readahead, a sync of the log waits
// for at most one such read, which takes 13 ms on a volume that is limited to 20 MB/s.
const snapshotReadBytes = 256 << 10

// snapshotMeta is the content of meta.json, as raft.FileSnapshotStore writes it.
type snapshotMeta struct {
	raft.SnapshotMeta
	CRC []byte // the result of newContentChecksum
}

func newContentChecksum() hash.Hash { return crc64.New(crc64.MakeTable(crc64.ECMA)) }

var errContentChecksum = errors.New("its CRC-64 is wrong")

func (s *snapshotFiles) readMeta(name string) (meta snapshotMeta, err error) {
	file, err := os.Open(filepath.Join(s.path, name, snapshotMetaFile))
	if err != nil {
		return meta, err
	}
	defer file.Close()
	if err := json.NewDecoder(file).Decode(&meta); err != nil {
		return meta, fmt.Errorf("%s: %w", file.Name(), err)
	}
	if meta.Version < raft.SnapshotVersionMin || meta.Version > raft.SnapshotVersionMax {
		return meta, fmt.Errorf("%s has the unknown version %d", file.Name(), meta.Version)
	}
	return meta, nil
}

// List implements raft.SnapshotStore. It omits a snapshot whose meta.json is missing or corrupt. With
// a wrong index, Raft would skip entries. With wrong members, it would count a wrong majority.
func (s *snapshotFiles) List() (list []*raft.SnapshotMeta, err error) {
	entries, err := os.ReadDir(s.path)
	if errors.Is(err, os.ErrNotExist) { // somebody has deleted the directory
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if !entry.IsDir() || strings.HasSuffix(entry.Name(), temporarySuffix) {
			continue
		}
		meta, err := s.readMeta(entry.Name())
		if err == nil {
			err = s.verify(&meta.SnapshotMeta)
		} else if !outOfDescriptors(err) {
			s.logger.Warn("cannot read the metadata of a snapshot, so that snapshot is ignored; check the disk", "name", entry.Name(), "error", err)
		}
		if outOfDescriptors(err) {
			return nil, err
		}
		if err == nil {
			list = append(list, &meta.SnapshotMeta)
		}
	}
	slices.SortFunc(list, func(a, b *raft.SnapshotMeta) int { // the newest first
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index), cmp.Compare(b.ID, a.ID))
	})
	return list, nil
}

// Open implements raft.SnapshotStore. It reads the content once to verify its checksum, and takes the
// size from the content too. If a leader announced too few bytes, followers would store truncated
// snapshots.
func (s *snapshotFiles) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, err := s.readMeta(id)
	if err != nil {
		return nil, nil, err
	}
	if err := s.verify(&meta.SnapshotMeta); err != nil {
		return nil, nil, err
	}
	file, err := s.openContent(id)
	if err != nil {
		return nil, nil, err
	}
	sum := newContentChecksum()
	meta.Size, err = io.CopyBuffer(sum, struct{ io.Reader }{file}, make([]byte, snapshotReadBytes)) // File.WriteTo would ignore the buffer
	if err == nil && !bytes.Equal(sum.Sum(nil), meta.CRC) {
		err = fmt.Errorf("snapshot %s: %w", id, errContentChecksum)
	}
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	content := bufio.NewReaderSize(io.NewSectionReader(file, 0, meta.Size), snapshotReadBytes)
	return &meta.SnapshotMeta, struct {
		io.Reader
		io.Closer
	}{content, file}, nil
}

// openContent opens the content of a snapshot. While the log is in use, it disables readahead, which
// queues megabytes of reads ahead of each sync of the log. The node would then look as if its disk
// stalled. A node that is starting writes no log yet, so it reads at full speed.
func (s *snapshotFiles) openContent(id string) (*os.File, error) {
	file, err := os.Open(filepath.Join(s.path, id, snapshotContentFile))
	if err == nil && s.logInUse() {
		disableReadahead(file)
	}
	return file, err
}
