package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"tally/cluster"
	"tally/fsm"
	"tally/internal/replication/storage"
)

// Purpose says whether a new cluster replaces others or is a copy.
type Purpose = cluster.Purpose

// PurposeError means that Restore or Recover has changed nothing, because the Purpose is missing or leaves a doubt.
type PurposeError = cluster.PurposeError

// Restoration is the result of Restore.
type Restoration struct {
	Contents fsm.Contents // state of the new cluster
	Replaces []string     // the short IDs of the clusters that it replaces
	Source   string       // the ID of the backup's cluster
	// ReplacesResident means that one of the replaced clusters has data in the directory, so its ID is no typo.
	ReplacesResident bool
}

// Restore creates the data directory of a node from a backup. The node is the only member of a new
// cluster. If the directory has data, or the backup is corrupt, the directory stays as it is.
func Restore(backup io.Reader, dir, nodeID string, logStore storage.LogStore, purpose Purpose) (r Restoration, err error) {
	machine, folders := fsm.NewMachine(fsm.Config{}), storage.FoldersIn(dir)
	read := func() (err error) {
		if err = machine.Restore(io.NopCloser(backup)); err == nil {
			r.Source = machine.ClusterID()
			r.Replaces, err = cluster.ResolvePurpose(purpose, folders, r.Source, nil)
			r.ReplacesResident = cluster.IsAnySetAside(folders, r.Replaces)
		}
		return err
	}
	// The refusal offers commands, so it must not hide that an existing directory would refuse them all.
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && !purpose.IsDeclared() {
		return Restoration{}, read()
	}
	err = storage.Create(offline(dir, nodeID, logStore), func(store *storage.Store) error {
		if err := read(); err != nil {
			return err
		}
		err := cluster.BeginCluster(store, machine, cluster.Beginning{Replaces: r.Replaces})
		r.Contents = machine.Contents()
		return err
	})
	return r, err
}

// ErrUnfinished means that Restore or Recover failed, but the node may start as a new cluster.
var ErrUnfinished = storage.ErrUnfinished

// ErrDamaged means that Recover cannot read all data of the node.
var ErrDamaged = storage.ErrDamaged

// ErrMembersRun means that Recover can reach other members of the cluster.
var ErrMembersRun = errors.New("other members still run")

// ErrCorrupt means that Recover can keep only what precedes corruption, and was not forced to.
var ErrCorrupt = fmt.Errorf("%w", ErrDamaged)

// Recovery is the result of Recover.
type Recovery struct {
	NodeID   string
	Survivor cluster.Survivor // the node's data from the old cluster
	Contents fsm.Contents     // state of the new cluster
	// Corruption describes the files that could be read only in part. See also Survivor.Dropped.
	Corruption []string
	// History says what has become of the node's history. It is "" if there is none.
	History string
	// Replaces has the short IDs of the clusters that the new one replaces.
	Replaces []string
}

// Recover turns a member of a cluster that has lost its majority into a new cluster of its own. The
// new cluster has all changes in the member's data directory. The node must be stopped. If Recover
// fails or is interrupted, it can be repeated. It fails if the node is already recovered and has not
// run since.
//
// Unless force is set, a replacement fails if another member can be reached, because the old cluster
// may still be acknowledging changes. force also skips the check of the node's first start. Without force,
// Recover fails if data is corrupt, with ErrCorrupt and the result that force would have.
func Recover(ctx context.Context, dir string, purpose Purpose, force bool) (Recovery, error) {
	nodeID, logStore, err := storage.Owner(dir)
	if err != nil {
		return Recovery{}, err
	}
	r := Recovery{NodeID: nodeID}
	err = storage.Replace(offline(dir, nodeID, logStore), func(old, replacement *storage.Store) (err error) {
		heir, err := openHeir(old)
		if err != nil {
			return err
		}
		machine := heir.machine
		if r.Survivor, err = cluster.ReadSurvivor(old, machine); err != nil && !errors.Is(err, cluster.ErrIncomplete) {
			return err
		}
		r.Contents, r.Corruption = machine.Contents(), old.Corruption()
		if r.Replaces, err = cluster.ResolvePurpose(purpose, storage.FoldersIn(dir), r.Survivor.ClusterID, &r.Survivor); err != nil {
			return err
		}
		err = r.CheckAlone(ctx, force || purpose.Copy)
		if !force && (r.Survivor.Dropped != "" || len(r.Corruption) > 0) {
			err = errors.Join(ErrCorrupt, err)
		}
		if err != nil {
			return err
		}
		last := machine.AppliedIndex()
		if err := cluster.BeginCluster(replacement, machine, cluster.Beginning{Replaces: r.Replaces, SkipCheck: force}); err != nil {
			return err
		}
		r.Contents, r.History = machine.Contents(), heir.handOver(last)
		return nil
	})
	return r, err
}

// CheckAlone fails with ErrMembersRun if another member of the old cluster can be reached, unless
// force is set.
func (r Recovery) CheckAlone(ctx context.Context, force bool) error {
	if running := reachable(ctx, net.DefaultResolver.LookupHost, r.Survivor.Others); len(running) > 0 && !force {
		return fmt.Errorf("%w: %s", ErrMembersRun, strings.Join(running, ", "))
	}
	return ctx.Err() // cancellation may have cut the reachability check short
}

// reachable returns the members whose peer ports accept connections, with their addresses. While
// DNS fails, a member with a name may run, too.
func reachable(ctx context.Context, lookUp func(context.Context, string) ([]string, error), addresses map[string]string) []string {
	var found []string
	dialer := net.Dialer{Timeout: time.Second}
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		host, port, _ := net.SplitHostPort(addresses[id])
		ips, err := lookUp(ctx, host)
		if failed := new(net.DNSError); errors.As(err, &failed) && !failed.IsNotFound {
			found = append(found, fmt.Sprintf("perhaps %s (%v)", id, err))
		}
		for _, ip := range ips {
			if conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(ip, port)); err == nil {
				_ = conn.Close() // nothing was sent
				found = append(found, fmt.Sprintf("%s at %s", id, addresses[id]))
				break
			}
		}
	}
	return found
}

// offline returns the storage configuration for working on a stopped node's data. No clients are
// waiting, so the disk timeout is generous.
func offline(dir, nodeID string, logStore storage.LogStore) storage.Config {
	return storage.Config{
		Dir:          dir,
		NodeID:       nodeID,
		LogStore:     logStore,
		HighestLevel: uint8(fsm.HighestLevel),
		Timeout:      time.Minute,
		Fatal:        func(error) {}, // the failing store call also returns the error
		Verify:       fsm.VerifyEntry,

		VerifySnapshot: verifySnapshot,
	}
}

// verifySnapshot is storage.Config.VerifySnapshot. It needs the memory of the whole state.
func verifySnapshot(index uint64, content io.Reader) error {
	machine := fsm.NewMachine(fsm.Config{})
	err := machine.Restore(io.NopCloser(content))
	if err == nil && machine.AppliedIndex() != index {
		err = fmt.Errorf("the snapshot ends at entry %d, not at %d", machine.AppliedIndex(), index)
	}
	return err
}
