package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/internal/system/filemode"
)

// The names in a data directory.
const (
	lockFile     = "LOCK"
	identityFile = "node.json"
	boltLogFile  = "log.bolt"
	walLogDir    = "log.wal"
	stableFile   = "stable.bolt"
	historyDir   = "history"
	snapshotsDir = "snapshots" // the name is fixed in raft.FileSnapshotStore

	// temporarySuffix marks files and directories that are still being written.
	temporarySuffix = ".tmp"
)

// Open opens the data directory of a node, or creates it, and locks it until Close. The
// error is ErrInUse, ErrOtherNode, ErrOtherLogStore, ErrHigherLevel, ErrOldFormat, ErrDamaged or
// the system's. Its text says what to do.
func Open(config Config) (*Store, error) {
	config, err := config.withDefaults()
	if err != nil {
		return nil, err
	}
	d, err := openDirectory(config)
	if err != nil {
		return nil, fmt.Errorf("storage: %s: %w", config.Dir, err)
	}
	config.LogStore = d.logStore
	config.overloaded = isProcessOverloaded
	s, err := assemble(d.backing(), config)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("storage: %s: %w", config.Dir, err), d.close())
	}
	return s, nil
}

// logFile is a log on disk.
type logFile interface {
	raft.LogStore
	keyValueStore
	Close() error
}

// stableFileStore is the stable store on disk.
type stableFileStore interface {
	raft.StableStore
	Close() error
}

// keyValueStore stores a few metadata values, such as Identity.Incarnation. Get returns
// ErrKeyNotFound for an unknown key.
type keyValueStore interface {
	Get(key []byte) ([]byte, error)
	Set(key, value []byte) error
}

// directory is an open data directory.
type directory struct {
	path      string
	config    Config
	lock      *os.File
	identity  *identityFileStore
	logStore  LogStore
	log       logFile
	stable    stableFileStore
	snapshots *snapshotFiles

	repaired []string // the parts that were corrupt, although no entry is lost
	skipped  []string // see Store.Corruption
}

func newDirectory(config Config) *directory {
	return &directory{path: config.Dir, config: config, logStore: config.LogStore, identity: &identityFileStore{dir: config.Dir}}
}

// takeLock creates the directory if it is missing, and locks it. Call it before anything is read,
// because another process may be changing the directory.
func (d *directory) takeLock() (err error) {
	defer func() { err = filemode.Explain(err) }()
	if d.path == "" {
		return errors.New("no data directory")
	}
	if err := makeDir(d.path); err != nil {
		return err
	}
	if err := d.check(); err != nil {
		return err
	}
	path := filepath.Join(d.path, lockFile)
	if err := checkUser(path); err != nil {
		return err
	}
	if d.lock, err = lock(path); err != nil {
		return err
	}
	if err := checkMoved(d.path); err != nil { // SetAside may have had the lock, and been killed
		return err
	}
	if err := d.syncLeftovers(); err != nil {
		return err
	}
	return finishReplacement(d.path)
}

// syncLeftovers makes durable what a killed process has written or renamed, but not synced.
// Otherwise a later power cut could remove a segment with acknowledged entries, or a snapshot that
// has replaced the log. log.bolt, stable.bolt and the last segment are synced when opened.
func (d *directory) syncLeftovers() error {
	for _, name := range []string{".", walListPath(walLogDir), snapshotsDir} {
		if err := syncPath(filepath.Join(d.path, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func openDirectory(config Config) (d *directory, err error) {
	d = newDirectory(config)
	defer func() {
		if err != nil {
			err = errors.Join(err, d.close())
		}
	}()
	if err := d.takeLock(); err != nil {
		return d, err
	}
	if err := d.checkInnerVolumes(); err != nil {
		return d, err
	}
	// Create the identity before Raft's files. Finding Raft's files without an identity then proves
	// that the identity was lost.
	identity, err := loadOrCreateIdentity(d.identity, config, d.findData)
	if err != nil {
		return d, err
	}
	if err := removeTemporary(d.path, nil, config.Logger); err != nil {
		return d, err
	}
	if err := d.openSnapshots(config.Logger); err != nil {
		return d, err
	}
	if err := d.openFiles(identity, config.Logger); err != nil {
		return d, err
	}
	if config.KeepsHistory {
		_ = makeDir(filepath.Join(d.path, historyDir)) // the history reports its errors when it writes
	}
	if len(d.skipped) > 0 {
		return d, nil
	}
	if err := d.checkUnlistedSnapshots(); err != nil && !config.salvage {
		return d, err
	}
	if err := d.repairBoltLog(); err != nil {
		return d, err
	}
	return d, d.convertLog(identity, config)
}

// lostAndFound is a directory at the root of each ext4 file system.
const lostAndFound = "lost+found"

var errOtherFiles = errors.New("it is not the data directory of a node, because it has other files")

// check returns an error if the directory is world-writable, is partly set aside, has the old format,
// or contains only files unrelated to Tally. It changes nothing.
func (d *directory) check() error {
	info, err := os.Stat(d.path)
	if err != nil {
		return err
	}
	if err := checkMoved(d.path); err != nil {
		return err
	}
	if err := filemode.CheckWritable(d.path, info); err != nil {
		return fmt.Errorf("%w, or choose another data directory", err)
	}
	if _, _, err := (&identityFileStore{dir: d.path}).Load(); errors.Is(err, ErrOldFormat) {
		return fmt.Errorf("%w; convert it with: tally migrate --data-dir %s (for a cluster, first read tally migrate --help; if another node is already migrated, move this directory away instead, and use --join)", err, d.path)
	}
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return err
	}
	other := ""
	for _, entry := range entries {
		switch name := entry.Name(); name {
		case identityFile, boltLogFile, walLogDir, stableFile, snapshotsDir:
			return nil
		default:
			if !isLeftover(name) {
				other = cmp.Or(other, name)
			}
		}
	}
	if other != "" {
		return fmt.Errorf("%w, such as %s; choose a new or an empty directory, such as %s", errOtherFiles, other, filepath.Join(d.path, "data"))
	}
	return nil
}

// isLeftover reports whether a data directory may contain this name although it has no data.
func isLeftover(name string) bool {
	switch name {
	case lockFile, identityFile + temporarySuffix, replacementDir, replacementDir + temporarySuffix, lostAndFound, setAsideDir:
		return true
	}
	return false
}

// findData returns the name of one of Raft's files in the directory, or "" if there is
// none.
func (d *directory) findData() (string, error) {
	for _, name := range []string{boltLogFile, walLogDir, stableFile, snapshotsDir} {
		exists, err := exists(filepath.Join(d.path, name))
		if err != nil {
			return "", err
		}
		if exists {
			return name, nil
		}
	}
	return "", nil
}

// openFiles opens the log and the stable store. It creates them only on the first start, which
// counts as complete once both files are durable.
func (d *directory) openFiles(identity Identity, logger hclog.Logger) error {
	firstStart := !d.identity.filesCreated
	if firstStart {
		// Raft has never run here. Any files are from a first start that was interrupted.
		for _, name := range []string{boltLogFile, walLogDir, stableFile} {
			if err := os.RemoveAll(filepath.Join(d.path, name)); err != nil {
				return err
			}
		}
	}
	if err := d.openLog(identity, firstStart, logger); err != nil {
		return err
	}
	if err := d.openStable(identity, firstStart); err != nil {
		return err
	}
	if !firstStart {
		return nil
	}
	if err := syncPath(d.path); err != nil {
		return err
	}
	return d.identity.markFilesCreated(identity)
}

// openLog opens the log that the directory has, whatever its format; see convertLog. Of two logs it
// opens the one that is to be removed.
func (d *directory) openLog(identity Identity, firstStart bool, logger hclog.Logger) (err error) {
	d.logStore = cmp.Or(d.logStore, LogStores()[0])
	wanted, wantedErr := exists(filepath.Join(d.path, d.logStore.name()))
	other, otherErr := exists(filepath.Join(d.path, d.logStore.other().name()))
	switch err := errors.Join(wantedErr, otherErr); {
	case err != nil:
		return err
	case other:
		d.logStore = d.logStore.other()
	case !wanted && !firstStart:
		err := damaged("%s or %s is missing", walLogDir, boltLogFile)
		return d.salvageLog(identity, err)
	}
	d.log, err = d.openOwnLog(d.logStore, identity, firstStart, logger)
	return d.salvageLog(identity, err)
}

// openOwnLog opens a log, and checks that it belongs to identity.
func (d *directory) openOwnLog(kind LogStore, identity Identity, firstStart bool, logger hclog.Logger) (logFile, error) {
	name := kind.name()
	path := filepath.Join(d.path, name)
	if kind == LogStoreWAL {
		if err := mustExist(walListPath(path), walListPath(name), firstStart); err != nil {
			return nil, err
		}
	}
	log, err := d.openLogFile(kind, path, logger)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if err := checkIncarnation(log, name, identity, firstStart); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return log, nil
}

// openLogFile opens or creates a log.
func (d *directory) openLogFile(kind LogStore, path string, logger hclog.Logger) (logFile, error) {
	if kind == LogStoreBolt {
		return openBoltLog(path)
	}
	log, err := openWAL(path, walSegmentBytes, d.covered, logger)
	if err != nil {
		return nil, err
	}
	log.listsLater = func() bool { return d.identity.level.Load() >= listsLaterLevel }
	if log.repaired {
		d.repaired = append(d.repaired, partLog)
	}
	return log, nil
}

func (d *directory) openStable(identity Identity, firstStart bool) (err error) {
	defer func() { err = d.salvageStable(err) }()
	path := filepath.Join(d.path, stableFile)
	if err := mustExist(path, stableFile, firstStart); err != nil {
		return err
	}
	stable, err := openBoltStable(path)
	if err != nil {
		return fmt.Errorf("%s: %w", stableFile, err)
	}
	d.stable = stable
	return checkIncarnation(d.stable, stableFile, identity, firstStart)
}

// mustExist returns an error if path is missing, unless this is the first start.
func mustExist(path, name string, firstStart bool) error {
	exists, err := exists(path)
	if err == nil && !exists && !firstStart {
		err = damaged("%s is missing", name)
	}
	return err
}

// incarnationKey is the key of the incarnation in the log and the stable store.
const incarnationKey = "Incarnation"

// checkIncarnation returns an error if a file belongs to another node, or to an earlier data
// directory of this one. On the first start it writes the incarnation into the file.
func checkIncarnation(file keyValueStore, name string, identity Identity, firstStart bool) error {
	found, err := file.Get([]byte(incarnationKey))
	switch {
	case errors.Is(err, ErrKeyNotFound) && firstStart:
		return file.Set([]byte(incarnationKey), []byte(identity.Incarnation))
	case errors.Is(err, ErrKeyNotFound):
		return damaged("%s is empty", name)
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	case string(found) != identity.Incarnation:
		return damaged("%s belongs to the incarnation %.8s, but %s to %.8s, so one of these files is corrupt, or they come from different data directories", name, found, identityFile, identity.Incarnation)
	}
	return nil
}

func (d *directory) openSnapshots(logger hclog.Logger) error {
	path := filepath.Join(d.path, snapshotsDir)
	if err := makeDir(path); err != nil {
		return err
	}
	if err := removeTemporary(path, nil, logger); err != nil {
		return err
	}
	d.snapshots = &snapshotFiles{path: path, logger: logger.Named("snapshots"), logInUse: func() bool { return false }, writing: map[string]bool{}}
	// On a full disk, the node starts anyway, and tries again when it takes a snapshot.
	if err := d.snapshots.openLibrary(); err != nil && !OpCreateSnapshot.harmless(err) {
		return fmt.Errorf("%s: %w", snapshotsDir, err)
	}
	return d.snapshots.removeOld() // a crash may have interrupted the last removal
}

// checkUnlistedSnapshots returns an error if a snapshot is newer than all data that can be read.
// The store omits a snapshot whose meta.json is missing or damaged.
func (d *directory) checkUnlistedSnapshots() error {
	indexes, dirErr := d.snapshots.indexes()
	list, listErr := d.snapshots.List()
	last, logErr := d.log.LastIndex()
	if err := errors.Join(dirErr, listErr, logErr); err != nil {
		return err
	}
	var listed uint64
	if len(list) > 0 {
		listed = list[0].Index
	}
	last = max(last, listed)
	for name, index := range indexes {
		if index > last {
			return damaged("the meta.json of snapshot %s is missing or corrupt, and the other data ends at entry %d", name, last)
		}
		if index > listed {
			d.repaired = append(d.repaired, partSnapshot)
			d.config.Logger.Warn("the meta.json of a snapshot is missing or corrupt; using the log instead; check the disk", "snapshot", name)
		}
	}
	return nil
}

func (d *directory) backing() Backing {
	var snapshots raft.SnapshotStore = d.snapshots
	if d.config.salvage {
		snapshots = salvagedSnapshots{d.snapshots, d}
	}
	return Backing{
		Log:       d.log,
		Stable:    d.stable,
		Snapshots: snapshots,
		Identity:  d.identity,
		History:   diskFiles(filepath.Join(d.path, historyDir)),
		LogBytes:  func() (uint64, error) { return bytesUnder(filepath.Join(d.path, d.logStore.name())) },
		FreeBytes: func() (uint64, error) { return freeBytes(d.path) },
		Close:     d.close,

		IsSetAside: func() bool { return isSetAside(d.path) },
		Folders:    FoldersIn(d.path),

		directory: d,
	}
}

// close closes all files, the lock last.
func (d *directory) close() error {
	var errs []error
	if d.log != nil {
		errs = append(errs, d.log.Close())
	}
	if d.stable != nil {
		errs = append(errs, d.stable.Close())
	}
	if d.lock != nil {
		errs = append(errs, d.lock.Close())
	}
	return errors.Join(errs...)
}

// makeDir creates a directory that only the node's user can read, and makes its name durable. It
// skips the sync if the user may not read the parent, or if its file system is a read-only image.
// An operator has then created the directory.
func makeDir(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	if err := syncPath(filepath.Join(path, "..")); !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}

func exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// bytesUnder returns the size of a file, or of all files in a directory.
func bytesUnder(path string) (total uint64, err error) {
	err = filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) && name != path {
			return nil // a segment that has just been deleted
		}
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		total += uint64(info.Size())
		return nil
	})
	return total, err
}
