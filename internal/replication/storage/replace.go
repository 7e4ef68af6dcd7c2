package storage

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"tally/internal/system/filemode"
)

// replacementDir is used to replace the contents of a data directory atomically. The new files are
// first written to replacementDir+temporarySuffix, leaving the old data untouched. Renaming that
// directory to replacementDir is the commit point. The files are then moved into place. After a
// crash, the next process to open the data directory finishes the move.
const replacementDir = "replacement"

// ErrNotEmpty means that a data directory has data, which Create does not overwrite.
var ErrNotEmpty = errors.New("the data directory is not empty")

// ErrUnfinished means that Create or Replace failed after the commit point, so the new data may
// already have replaced the old.
var ErrUnfinished = errors.New("the new data is complete, but could not be moved into place")

var errNoData = errors.New("there is no data of a node; choose the data directory of a node")

// Create creates the data directory of a node with the data that fill writes. If it fails or is
// interrupted, the directory has all of the data or none; see replacementDir. The directory may have
// the files of a node that has only waited for its cluster.
func Create(config Config, fill func(*Store) error) (err error) {
	if config, err = config.withDefaults(); err != nil {
		return err
	}
	d := newDirectory(config)
	defer func() { err = inDirectory(config, errors.Join(err, d.close())) }()
	// A node can use a directory of another user, as in a volume of Kubernetes. But it could not open
	// the files that root would create for it.
	if os.Geteuid() == 0 {
		if err := checkUser(config.Dir); err != nil {
			return err
		}
	}
	if err := d.takeLock(); err != nil {
		return err
	}
	identity, exists, err := d.identity.Load()
	if err != nil {
		return err
	}
	found, err := d.findData()
	switch {
	case err != nil:
		return err
	case exists && !d.hasOnlyWaited(identity):
		return fmt.Errorf("%w: it holds the data of %s; %s; if it is already restored, just start the node", ErrNotEmpty, identity.NodeID, notEmptyAdvice(config.Dir))
	case !exists && found != "":
		return fmt.Errorf("%w: it has %s; %s", ErrNotEmpty, found, notEmptyAdvice(config.Dir))
	}
	return replace(config, fill)
}

func notEmptyAdvice(dir string) string {
	return "choose a new or an empty directory, or first set the data aside on every machine, here with " + setAsideCommand(dir)
}

// hasOnlyWaited reports whether the node has never entered a cluster or confirmed a bootstrap, so that
// nothing is lost with its files.
func (d *directory) hasOnlyWaited(identity Identity) bool {
	if identity.ClusterID != "" || d.openSnapshots(d.config.Logger) != nil {
		return false
	}
	if snapshots, err := d.snapshots.indexes(); err != nil || len(snapshots) > 0 {
		return false
	}
	if d.openFiles(identity, d.config.Logger) != nil {
		return false
	}
	last, logErr := d.log.LastIndex()
	term, termErr := d.stable.GetUint64([]byte("CurrentTerm"))
	return logErr == nil && last == 0 && term == 0 && (termErr == nil || errors.Is(termErr, ErrKeyNotFound))
}

// Owner returns the ID of the node that a data directory belongs to, and the kind of its log. It
// fails with ErrInUse while the node runs.
func Owner(dir string) (nodeID string, logStore LogStore, err error) {
	config := Config{Dir: dir}
	defer func() { err = inDirectory(config, err) }()
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", "", filemode.Explain(err)
	}
	if err := checkMoved(dir); err != nil {
		return "", "", err
	}
	// Leave no lock file where there is no data. If root owned it, no node could start there.
	if !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == identityFile || e.Name() == replacementDir }) {
		if isSetAside(dir) {
			return "", "", fmt.Errorf("its data was set aside; first move it back from the folder %s", setAsideDir)
		}
		return "", "", errNoData
	}
	d := newDirectory(config)
	defer func() { err = errors.Join(err, d.close()) }()
	switch err := d.takeLock(); {
	case errors.Is(err, errOtherFiles):
		return "", "", errNoData
	case err != nil:
		return "", "", err
	}
	identity, found, err := d.identity.Load()
	if err == nil && !found {
		err = errNoData
	}
	if err != nil {
		return "", "", err
	}
	logStore = LogStoreBolt
	if found, err := exists(filepath.Join(dir, walLogDir)); err != nil || found {
		logStore = LogStoreWAL
	}
	return identity.NodeID, logStore, err
}

// Replace replaces the data of a node with the data that fill writes to replacement. fill can read
// the old data. If Replace fails or is interrupted, the directory has either the old data or the
// new data; see replacementDir. The new data has another incarnation. Replace accepts old data that
// is marked as unusable, because the mark applies only to the old cluster.
//
// It also accepts corrupt data. old then has the intact parts: a corrupt entry is not found, and
// Store.Corruption lists the other problems.
func Replace(config Config, fill func(old, replacement *Store) error) error {
	config.salvage = true
	old, err := Open(config)
	if err != nil {
		return err
	}
	config.LogStore, config.salvage = cmp.Or(config.LogStore, old.guard.config.LogStore), false
	// Keep the old store open until the end, because it holds the directory lock.
	err = replace(config, func(replacement *Store) error { return fill(old, replacement) })
	return inDirectory(config, errors.Join(err, old.Close()))
}

func inDirectory(config Config, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("storage: %s: %w", config.Dir, err)
}

// replace fills a new data directory inside the old one, which the caller has locked, and puts its
// files in place.
func replace(config Config, fill func(*Store) error) error {
	path := filepath.Join(config.Dir, replacementDir)
	inner := config
	inner.Dir = path + temporarySuffix
	if err := os.RemoveAll(inner.Dir); err != nil { // left by an interrupted run
		return err
	}
	store, err := Open(inner)
	if err == nil {
		err = errors.Join(fill(store), store.Close())
	}
	if err == nil {
		err = os.Rename(inner.Dir, path)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(inner.Dir))
	}
	if err = syncPath(config.Dir); err == nil {
		err = finishReplacement(config.Dir)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnfinished, err)
	}
	return nil
}

// finishReplacement puts the files of a complete replacement in place, if there is one. It can be
// interrupted at any step and repeated.
func finishReplacement(dir string) error {
	if complete, err := exists(filepath.Join(dir, replacementDir)); err != nil || !complete {
		return err
	}
	for _, step := range replacementSteps(dir) {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// replacementSteps returns the steps of finishReplacement. The steps are safe to repeat: each does
// nothing once its file has left replacementDir. node.json is removed first and replaced last,
// because without it no build uses the other files.
func replacementSteps(dir string) []func() error {
	path := filepath.Join(dir, replacementDir)
	sync := func() error { return syncPath(dir) }
	var steps []func() error
	ifNew := func(name string, do func(from, to string) error) {
		steps = append(steps, func() error {
			from := filepath.Join(path, name)
			if found, err := exists(from); err != nil || !found {
				return err
			}
			return do(from, filepath.Join(dir, name))
		}, sync)
	}
	remove := func(_, old string) error { return retire(old, filepath.Join(path, OldFilesDir)) }
	ifNew(identityFile, remove)
	for _, kind := range LogStores() {
		ifNew(kind.name(), func(from, _ string) error { return remove(from, filepath.Join(dir, kind.other().name())) })
	}
	for _, name := range []string{boltLogFile, walLogDir, stableFile, snapshotsDir, identityFile} {
		ifNew(name, remove)
		ifNew(name, os.Rename)
	}
	ifNew(OldFilesDir, os.Rename)
	return append(steps, func() error { return os.RemoveAll(path) }, sync)
}
