// Package migrate converts a data directory from before the cluster levels, as commit 5a8013e wrote
// it. Only this package knows that format, and only tally migrate imports it.
//
// The old format differs from level 1 in these ways:
//
//	node.json    has "version": 1 instead of a level (directory.go)
//	log.bolt     has its entries in MessagePack, as raft-boltdb writes them (log.go)
//	snapshots    have no flags in their meta section, and no level in their hash (snapshot.go)
//	results      of "delete all" list the deleted keys after their number (results.go)
//
// Commands have the same bytes and the same effects as at level 1, so the current state machine
// applies the old log. The old files are only read.
package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/storage"
	"tally/server"
)

// OldFilesDir is the directory inside the data directory that has the old files afterwards.
const OldFilesDir = storage.OldFilesDir

var (
	// ErrNotNeeded means that the directory has the current format, perhaps because Run has just
	// completed an interrupted migration.
	ErrNotNeeded = storage.ErrCurrentFormat
	// ErrUnreadable means that some of the old data is missing or damaged, or that there is none.
	ErrUnreadable = errors.New("the old data cannot be read")

	errDryRun = errors.New("dry run")
)

// newLevel is the level of the new cluster. Its snapshots have the layout that snapshot.encode
// writes. The cluster moves to later levels like any other.
const newLevel fsm.Level = 3

// Options are the options of Run.
type Options struct {
	NodeID string // ID of the node in the new cluster; "" keeps the old one
	DryRun bool   // read and check everything, but convert nothing
	Force  bool   // continue although another member can be reached
}

// Run turns the stopped node in dir into a new cluster of its own, like server.Recover. Unlike
// there, groups and counters keep their revisions. Run can be repeated if it fails or is
// interrupted. After a dry run, the result describes the state of the old cluster.
func Run(ctx context.Context, dir string, options Options) (server.Recovery, error) {
	var (
		r     server.Recovery
		state *snapshot
	)
	read := func() (config storage.Config, err error) {
		old, err := readDirectory(dir)
		if err != nil {
			return config, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
		r = server.Recovery{NodeID: cmp.Or(options.NodeID, old.nodeID), Survivor: old.survivor, Contents: old.machine.Contents()}
		if err := counter.CheckNodeID(r.NodeID); err != nil {
			return config, fmt.Errorf("%w; choose another one with --node-id", err)
		}
		var backup bytes.Buffer
		if err := old.machine.Backup(&backup); err != nil { // also reports an entry that could not be applied
			return config, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
		if state, err = decodeSnapshot(backup.Bytes(), 1); err != nil {
			return config, err
		}
		if err = r.CheckAlone(ctx, options.Force); err == nil && options.DryRun {
			err = errDryRun
		}
		return storage.Config{
			NodeID:       r.NodeID,
			LogStore:     old.logStore,
			HighestLevel: uint8(fsm.HighestLevel),
			Timeout:      time.Minute,    // no clients are waiting
			Fatal:        func(error) {}, // the failing store call also returns the error
		}, err
	}
	err := storage.Convert(dir, read, func(store *storage.Store) (err error) {
		r.Contents, err = beginCluster(store, state)
		return cmp.Or(err, ctx.Err())
	})
	if errors.Is(err, errDryRun) {
		err = nil
	}
	return r, err
}

// beginCluster writes the data of a new cluster that has the counters and idempotency keys of state.
//
// cluster.BeginCluster would replace all revisions. So it begins an empty cluster, whose snapshot
// stays in memory, and state takes over the header of that snapshot. The old revisions are safe to
// keep: they are all below the new log, so no revision ever stands for two states of a group.
func beginCluster(store *storage.Store, state *snapshot) (fsm.Contents, error) {
	machine, memory := fsm.NewMachine(fsm.Config{}), raft.NewInmemSnapshotStore()
	raise := fsm.Command{Type: fsm.TypeLevel, Level: newLevel}
	machine.Apply(&raft.Log{Index: 1, Term: 1, Type: raft.LogCommand, Data: raise.Append(nil)})
	if err := cluster.BeginCluster(&storage.Store{Identity: store.Identity, Stable: store.Stable, Snapshots: memory}, machine, cluster.Beginning{}); err != nil {
		return fsm.Contents{}, err
	}
	list, err := memory.List()
	if err != nil {
		return fsm.Contents{}, err
	}
	meta := list[0]
	state.index, state.term, state.termCommand = meta.Index, meta.Term, 0
	state.clusterID, state.members = machine.ClusterID(), machine.Members()
	data := state.encode(newLevel)
	if err := machine.Restore(io.NopCloser(bytes.NewReader(data))); err != nil { // proves that a node can
		return fsm.Contents{}, err
	}
	_, transport := raft.NewInmemTransport("") // only encodes the addresses
	sink, err := store.Snapshots.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, transport)
	if err != nil {
		return fsm.Contents{}, err
	}
	if _, err := sink.Write(data); err != nil {
		return fsm.Contents{}, errors.Join(err, sink.Cancel())
	}
	return machine.Contents(), sink.Close()
}
