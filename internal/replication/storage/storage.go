package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

// TimeoutDefault is the default of Config.Timeout.
const TimeoutDefault = 2 * time.Second

// LogStore is the on-disk format of the Raft log.
type LogStore string

// The log formats. Users pass these names in a flag, so never rename them.
const (
	// LogStoreBolt is one bbolt file, log.bolt.
	LogStoreBolt LogStore = "boltdb"
	// LogStoreWAL is a directory of segment files, log.wal. It needs one sync for each batch, where
	// LogStoreBolt needs two.
	LogStoreWAL LogStore = "wal"
)

// LogStores returns all kinds of logs, the default first.
func LogStores() []LogStore { return []LogStore{LogStoreWAL, LogStoreBolt} }

// Check returns an error unless s is empty or one of LogStores.
func (s LogStore) Check() error {
	if s != "" && !slices.Contains(LogStores(), s) {
		return fmt.Errorf("log store %q is unknown; use one of %v", s, LogStores())
	}
	return nil
}

// name returns the name of the log in a data directory.
func (s LogStore) name() string {
	if s == LogStoreWAL {
		return walLogDir
	}
	return boltLogFile
}

// other returns the kind of log that s is not.
func (s LogStore) other() LogStore {
	if s == LogStoreWAL {
		return LogStoreBolt
	}
	return LogStoreWAL
}

var (
	// ErrInUse means that another process has the data directory open.
	ErrInUse = errors.New("the data directory is in use")
	// ErrOtherNode means that the data directory belongs to another node ID.
	ErrOtherNode = errors.New("the data directory belongs to another node")
	// ErrHigherLevel means that the data directory belongs to a cluster whose level this build does
	// not support.
	ErrHigherLevel = errors.New("this version of Tally is too old for the data directory")
	// ErrOtherLogStore means that the data directory has logs of both formats, and that they differ.
	ErrOtherLogStore = errors.New("the data directory has another log store")
	// ErrDamaged means that data is missing, unreadable or inconsistent. The node may have
	// forgotten votes or acknowledged entries, so it must not start under its old ID.
	ErrDamaged = errors.New("the data directory is corrupt")
	// ErrTimeout means that a store call took too long.
	ErrTimeout = errors.New("the disk hangs or is too slow")
	// ErrClosed is returned by every call after Close.
	ErrClosed = errors.New("storage is closed")
)

// Config specifies where a node keeps its data and how storage failures are handled.
type Config struct {
	// Dir is the data directory. Open creates it. Assemble uses it only in messages.
	Dir string
	// NodeID is the ID of the node that owns the data. Required.
	NodeID string
	// GenerateID means that NodeID is only a name. New data gets an ID made of the name and a random
	// suffix. Existing data keeps its ID, which must be of that form or the name itself.
	GenerateID bool
	// LogStore is the log format that Open uses. "" means the existing format, or LogStoreWAL for
	// a new directory. Open converts a log of another format.
	LogStore LogStore
	// HighestLevel is the highest cluster level that this build supports. 0 means 1.
	HighestLevel uint8
	// Timeout limits one call to the log or stable store. 0 means TimeoutDefault. Creating or
	// writing a snapshot may take 5 times as long, other calls to the snapshot store 30 times.
	// With Open, these limits are up to 10 times as long while the process is overloaded.
	Timeout time.Duration
	// Fatal is called with the first error of a store, or when a call takes too long. It must
	// end the process. Required.
	//
	// Until the process has ended, every goroutine that calls a store also calls Fatal, with
	// the same error. So Fatal may be called concurrently. These goroutines must not return to
	// Raft, which would panic because it cannot save its term.
	//
	// In tests, Fatal may end the goroutine (runtime.Goexit). If it returns, the store call returns
	// the error. Fatal must not wait for Store.Close. That could deadlock, because Close waits for
	// the watchdog, which also calls Fatal.
	Fatal func(error)
	// Verify returns an error if an entry that was read from disk is damaged. Such an entry is
	// neither applied nor sent to another node. May be nil.
	Verify func(*raft.Log) error
	// VerifySnapshot returns an error unless content is a state that ends at index. A corrupt log is
	// repaired at the start only with a snapshot that passes. May be nil.
	VerifySnapshot func(index uint64, content io.Reader) error
	// KeepsHistory creates the directory of Store.History. So a recovery can tell that the node has a
	// history, even before its first file.
	KeepsHistory bool
	// BeforeSnapshot is called before a snapshot becomes durable, which makes the log entries that it
	// covers unnecessary. May be nil.
	BeforeSnapshot func()
	// Logger may be nil. Fatal errors are passed to Fatal without being logged first.
	Logger hclog.Logger
	// Registerer may be nil. Two nodes in one process need two registries.
	Registerer prometheus.Registerer

	salvage    bool        // see Replace
	overloaded func() bool // nil with Assemble, because the load says nothing about virtual time
}

func (c Config) withDefaults() (Config, error) {
	if c.NodeID == "" {
		return c, errors.New("storage: no node ID")
	}
	if c.Fatal == nil {
		return c, errors.New("storage: no Fatal")
	}
	if err := c.LogStore.Check(); err != nil {
		return c, fmt.Errorf("storage: %w", err)
	}
	if c.VerifySnapshot == nil {
		c.VerifySnapshot = func(uint64, io.Reader) error { return nil }
	}
	c.HighestLevel = max(1, c.HighestLevel)
	if c.Timeout < 0 {
		return c, fmt.Errorf("storage: the timeout is negative: %v", c.Timeout)
	}
	if c.Timeout == 0 {
		c.Timeout = TimeoutDefault
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c, nil
}

// Backing holds the underlying stores that Assemble wraps, either on disk or, in tests, in memory.
// The function fields may be nil.
type Backing struct {
	// Log returns raft.ErrLogNotFound for a missing entry. It may be a
	// raft.MonotonicLogStore.
	Log raft.LogStore
	// Stable returns ErrKeyNotFound for an unknown key.
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	Identity  IdentityStore
	History   Files

	// LogBytes returns the size of the log on disk.
	LogBytes func() (uint64, error)
	// FreeBytes returns the free space on the disk.
	FreeBytes func() (uint64, error)
	// IsSetAside reports whether SetAside has left its mark.
	IsSetAside func() bool
	// Folders is Store.Folders.
	Folders Folders
	// Close closes the stores.
	Close func() error

	directory *directory // nil with Assemble
}

// Store is the storage of one node. Pass Log, Stable and Snapshots to raft.NewRaft, with a
// state machine from Machine.
type Store struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	Identity  IdentityStore
	History   Files

	backing  Backing
	guard    *guard
	restored atomic.Pointer[raft.SnapshotMeta]
}

// Assemble returns a Store that uses b. If b is empty, it creates the node's identity. It fails
// with ErrOtherNode or ErrDamaged, as Open does. Store.Close closes b. If Assemble fails, the
// caller must close b.
func Assemble(b Backing, config Config) (*Store, error) {
	config, err := config.withDefaults()
	if err != nil {
		return nil, err
	}
	s, err := assemble(b, config)
	if err != nil {
		return nil, fmt.Errorf("storage: %w", err)
	}
	return s, nil
}

func assemble(b Backing, config Config) (*Store, error) {
	if _, err := loadOrCreateIdentity(b.Identity, config, func() (string, error) { return findData(b) }); err != nil {
		return nil, err
	}
	if err := checkLogStart(b.Log, b.Snapshots); err != nil && !config.salvage {
		return nil, err
	}
	m := newMetrics()
	if config.Registerer != nil {
		if err := m.register(config.Registerer, b); err != nil {
			return nil, err
		}
	}
	g := newGuard(config, m)
	if b.directory != nil {
		b.directory.snapshots.logInUse = g.wroteLog.Load
		for _, part := range b.directory.repaired {
			m.foundCorruption(part)
		}
	}
	if config.salvage {
		g.dispensable.Store(math.MaxUint64)
	}
	return &Store{
		Log:       newLogCache(&logStore{guard: g, inner: b.Log, metrics: m}, logCacheEntriesMax, logCacheBytesMax),
		Stable:    &stableStore{guard: g, inner: &voteStore{inner: b.Stable}},
		Snapshots: &snapshotStore{guard: g, inner: b.Snapshots, metrics: m},
		Identity:  &identityStore{guard: g, inner: b.Identity},
		History:   b.History,
		backing:   b,
		guard:     g,
	}, nil
}

// findData describes the Raft data in b, such as "a log", or returns "" if there is none.
func findData(b Backing) (string, error) {
	last, err := b.Log.LastIndex()
	if err != nil {
		return "", err
	}
	if last > 0 {
		return "a log", nil
	}
	list, err := b.Snapshots.List()
	if err != nil {
		return "", err
	}
	if len(list) > 0 {
		return "a snapshot", nil
	}
	// Raft saves its term before it votes and before it writes its first entry.
	_, err = b.Stable.GetUint64([]byte("CurrentTerm"))
	if errors.Is(err, ErrKeyNotFound) {
		return "", nil
	}
	return "a term", err
}

// SnapshotUnreadable reports whether opening or checking a snapshot has failed and no new snapshot has been
// written since.
func (s *Store) SnapshotUnreadable() bool { return s.guard.metrics.snapshotUnreadable.Load() }

// StopSnapshots makes all further snapshot writes fail. It speeds up shutdown, because Raft waits
// for snapshots in progress, which can take minutes.
func (s *Store) StopSnapshots() { s.guard.snapshotsStopped.Store(true) }

// Close closes the stores. Raft must have shut down. If closing takes longer than Config.Timeout,
// the watchdog calls Config.Fatal. Close waits for running calls; later ones return ErrClosed.
func (s *Store) Close() error { return s.guard.close(s.backing.Close) }

// FreeBytes returns the free space on the disk, or 0 if the disk has run out of inodes. The node
// refuses mutations while little is left, and stops when a write fails.
func (s *Store) FreeBytes() (uint64, error) {
	if s.backing.FreeBytes == nil {
		return 0, errors.New("storage: the free space is unknown")
	}
	return s.backing.FreeBytes()
}
