package migrate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"tally/cluster"
	"tally/fsm"
	"tally/internal/replication/storage"
)

// directory is the content of an old data directory.
type directory struct {
	nodeID   string
	logStore storage.LogStore
	survivor cluster.Survivor
	machine  *fsm.Machine // has applied the newest snapshot and the whole log
}

// readDirectory reads an old data directory, which the caller has locked.
func readDirectory(dir string) (d directory, err error) {
	// bbolt panics on a damaged page, and causes a memory fault on a truncated file.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("the log or stable.bolt is corrupt: %v", reason)
		}
	}()
	identity, err := readIdentity(dir)
	if err != nil {
		return d, err
	}
	d = directory{nodeID: identity.NodeID, logStore: storage.LogStoreBolt, machine: fsm.NewMachine(fsm.Config{HighestLevel: 1})}
	name, open := "log.bolt", openBoltLog
	if _, err := os.Stat(filepath.Join(dir, "log.wal")); err == nil {
		d.logStore, name, open = storage.LogStoreWAL, "log.wal", storage.OpenOldWAL
	}
	log, err := openOwn(open, filepath.Join(dir, name), identity)
	if err != nil {
		return d, err
	}
	defer log.Close()
	stable, err := openOwn(openBolt, filepath.Join(dir, "stable.bolt"), identity)
	if err != nil {
		return d, err
	}
	defer func() { _ = stable.Close() }() // it was only read
	checked := checkedLog{log}
	d.survivor, err = cluster.ReadSurvivor(&storage.Store{
		Log:       checked,
		Stable:    stable,
		Snapshots: snapshots{dir: filepath.Join(dir, "snapshots"), log: checked},
		Identity:  fixedIdentity{identity: identity},
	}, d.machine)
	return d, err
}

// readIdentity reads node.json. Its fields have the current names, but there is no level.
func readIdentity(dir string) (identity storage.Identity, err error) {
	data, err := os.ReadFile(filepath.Join(dir, "node.json"))
	if err == nil {
		err = json.Unmarshal(data, &identity)
	}
	return identity, err
}

// openOwn opens a file, and checks that it belongs to the same data directory as identity.
func openOwn[F file](open func(string) (F, error), path string, identity storage.Identity) (F, error) {
	var none F
	f, err := open(path)
	if err != nil {
		return none, fmt.Errorf("%s: %w", filepath.Base(path), err)
	}
	found, err := f.Get([]byte("Incarnation"))
	if err != nil || string(found) != identity.Incarnation {
		return none, errors.Join(fmt.Errorf("%s is empty, or does not belong to node.json", filepath.Base(path)), f.Close())
	}
	return f, nil
}

// fixedIdentity is an identity store that can only be read.
type fixedIdentity struct {
	storage.IdentityStore
	identity storage.Identity
}

// Load implements storage.IdentityStore.
func (f fixedIdentity) Load() (storage.Identity, bool, error) { return f.identity, true, nil }

// snapshots is a snapshot store that can only be read. It converts old snapshots to level 1.
// raft.FileSnapshotStore would write to the directory, and hide a snapshot with a damaged meta.json.
type snapshots struct {
	raft.SnapshotStore
	dir string
	log raft.LogStore
}

// List implements raft.SnapshotStore. It takes terms and indexes from the names of the snapshots.
func (s snapshots) List() (list []*raft.SnapshotMeta, err error) {
	entries, err := os.ReadDir(s.dir)
	for _, entry := range entries {
		meta := &raft.SnapshotMeta{ID: entry.Name()}
		if _, err := fmt.Sscanf(meta.ID, "%d-%d-", &meta.Term, &meta.Index); err == nil && !strings.HasSuffix(meta.ID, ".tmp") {
			list = append(list, meta)
			if stored, err := s.meta(meta.ID); err == nil { // Open reports the error
				meta.Configuration = stored.Configuration
			}
		}
	}
	slices.SortFunc(list, func(a, b *raft.SnapshotMeta) int { return cmp.Compare(b.Index, a.Index) })
	if errors.Is(err, os.ErrNotExist) { // some ways of copying omit an empty directory
		err = nil
	}
	return list, err
}

func (s snapshots) meta(id string) (meta *raft.SnapshotMeta, err error) {
	meta = new(raft.SnapshotMeta)
	data, err := os.ReadFile(filepath.Join(s.dir, id, "meta.json"))
	if err == nil && (json.Unmarshal(data, meta) != nil || !strings.HasPrefix(id, fmt.Sprintf("%d-%d-", meta.Term, meta.Index))) {
		err = errors.New("its meta.json is corrupt")
	}
	return meta, err
}

// Open implements raft.SnapshotStore.
func (s snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, err := s.meta(id)
	if err != nil {
		return nil, nil, err
	}
	data, err := os.ReadFile(filepath.Join(s.dir, id, "state.bin"))
	if err != nil {
		return nil, nil, err
	}
	state, err := decodeSnapshot(data, oldFormat)
	if err != nil {
		return nil, nil, err
	}
	for i, record := range state.requests {
		state.requests[i] = convertRequest(record, s.log)
	}
	return meta, io.NopCloser(bytes.NewReader(state.encode(1))), nil
}
