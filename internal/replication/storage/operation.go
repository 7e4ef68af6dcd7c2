package storage

import (
	"errors"
	"syscall"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/hashicorp/raft"
)

// ErrKeyNotFound is returned for an unknown key. Raft recognises it by its text.
var ErrKeyNotFound = raftboltdb.ErrKeyNotFound

// Operation is a kind of call to a store, for errors and metrics, and for tests that inject
// faults.
type Operation string

// The operations. They are labels in metrics: never rename one.
const (
	OpFirstIndex  Operation = "first_index"
	OpLastIndex   Operation = "last_index"
	OpGetLog      Operation = "get_log"
	OpStoreLogs   Operation = "store_logs"
	OpDeleteRange Operation = "delete_range"

	OpGet       Operation = "get"
	OpGetUint64 Operation = "get_uint64"
	OpSet       Operation = "set"
	OpSetUint64 Operation = "set_uint64"

	OpLoadIdentity Operation = "load_identity"
	OpSaveIdentity Operation = "save_identity"

	OpCreateSnapshot Operation = "create_snapshot"
	OpWriteSnapshot  Operation = "write_snapshot"
	OpCloseSnapshot  Operation = "close_snapshot"
	OpCancelSnapshot Operation = "cancel_snapshot"
	OpListSnapshots  Operation = "list_snapshots"
	OpOpenSnapshot   Operation = "open_snapshot"

	OpClose Operation = "close"
)

// The time limits for calls to the snapshot store, as multiples of Config.Timeout. Writing a part
// of a snapshot, or creating its directory, waits for other writes to a busy disk. Closing a
// snapshot syncs hundreds of megabytes at once. Opening a snapshot reads it in full to verify its
// checksum.
const (
	snapshotPartTimeouts  = 5
	wholeSnapshotTimeouts = 30
)

// file returns the file or directory that the operation uses, relative to the data directory.
func (op Operation) file(log LogStore) string {
	switch op {
	case OpFirstIndex, OpLastIndex, OpGetLog, OpStoreLogs, OpDeleteRange:
		return log.name()
	case OpGet, OpGetUint64, OpSet, OpSetUint64:
		return stableFile
	case OpLoadIdentity, OpSaveIdentity:
		return identityFile
	}
	if op.ofSnapshots() {
		return snapshotsDir
	}
	return "."
}

func (op Operation) ofSnapshots() bool {
	switch op {
	case OpCreateSnapshot, OpWriteSnapshot, OpCloseSnapshot, OpCancelSnapshot, OpListSnapshots, OpOpenSnapshot:
		return true
	}
	return false
}

// timeouts returns the time limit of the operation, as a multiple of Config.Timeout.
func (op Operation) timeouts() uint64 {
	switch op {
	case OpCreateSnapshot, OpWriteSnapshot:
		return snapshotPartTimeouts
	case OpCloseSnapshot, OpCancelSnapshot, OpListSnapshots, OpOpenSnapshot:
		return wholeSnapshotTimeouts
	}
	return 1
}

// harmless reports whether the node can continue after err:
//
//   - an entry or a key is not there;
//   - a snapshot does not fit on the disk: the log keeps its entries, and the node stops only
//     when the log does not fit either;
//   - the identity does not fit on the disk: the previous one is still there;
//   - a snapshot cannot be listed or opened: Raft uses an older one, or does not start;
//   - there are no file descriptors left: the store repeats the call, or Raft tries the snapshot
//     again later.
//
// Any other snapshot error stops the node. After a failed fsync, the next one may succeed without
// having written anything. Raft would then delete log entries that the snapshot on disk lacks.
func (op Operation) harmless(err error) bool {
	switch op {
	case OpGetLog:
		return errors.Is(err, raft.ErrLogNotFound)
	case OpGet, OpGetUint64:
		return errors.Is(err, ErrKeyNotFound)
	case OpLoadIdentity:
		return outOfDescriptors(err)
	case OpSaveIdentity, OpCreateSnapshot, OpWriteSnapshot, OpCloseSnapshot, OpCancelSnapshot:
		return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || outOfDescriptors(err)
	case OpListSnapshots, OpOpenSnapshot:
		return true
	}
	return false
}
