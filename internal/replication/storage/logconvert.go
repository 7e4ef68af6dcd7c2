package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// convertedEntriesMax limits the entries in one write of a conversion, like storedBytesMax.
const convertedEntriesMax = 16 << 10

// conversion replaces the open log of a directory by a log of another kind.
//
// The copy gets its final name when it is complete. The directory then has two equal logs, until
// the old one is removed. No node runs with two logs, so after a crash either of them may stay.
type conversion struct {
	*directory
	to       LogStore
	identity Identity
	config   Config
}

// convertLog converts the log if config names another log store. If there are two logs, it keeps one.
func (d *directory) convertLog(identity Identity, config Config) error {
	from := d.logStore
	c := conversion{directory: d, to: from.other(), identity: identity, config: config}
	copied, err := exists(c.pathOf(c.to))
	if err != nil || !copied && config.LogStore != c.to {
		return err
	}
	steps := c.steps()
	if copied {
		steps = append([]func() error{c.checkCopy}, c.finishingSteps()...)
	}
	config.Logger.Info("converting the Raft log to another log store", "from", from, "to", c.to)
	for _, step := range steps {
		if err := step(); err != nil {
			return fmt.Errorf("converting the log from %s to %s: %w", from, c.to, err)
		}
	}
	return nil
}

func (c conversion) pathOf(kind LogStore) string { return filepath.Join(c.path, kind.name()) }

func (c conversion) sync() error { return syncPath(c.path) }

// steps returns the steps of a conversion. A crash may come before, during or after each of them.
func (c conversion) steps() []func() error {
	rename := func() error { return os.Rename(c.pathOf(c.to)+temporarySuffix, c.pathOf(c.to)) }
	return append([]func() error{c.copyLog, rename, c.sync}, c.finishingSteps()...)
}

// finishingSteps returns the steps for a directory with two logs. The old one gets a temporary name
// first, because half of it must never look like a log.
func (c conversion) finishingSteps() []func() error {
	old := c.pathOf(c.to.other())
	return []func() error{
		func() error { return os.Rename(old, old+temporarySuffix) },
		c.sync,
		c.useCopy,
		func() error { return os.RemoveAll(old + temporarySuffix) },
	}
}

// copyLog writes the new log under a temporary name, and reads it back.
func (c conversion) copyLog() error {
	path := c.pathOf(c.to) + temporarySuffix
	log, err := c.openLogFile(c.to, path, c.config.Logger)
	if err == nil {
		err = checkIncarnation(log, c.to.name(), c.identity, true)
		if err == nil {
			err = c.copyEntries(log)
		}
		if err == nil {
			err = c.compare(log, errors.New("the copy differs from the log"))
		}
		err = errors.Join(err, log.Close())
	}
	if err != nil && !errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("%w; the log is unchanged: make room for a copy of it, or start with the log store %s", err, c.logStore)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(path))
	}
	return nil
}

func (c conversion) copyEntries(to raft.LogStore) error {
	bounds, err := boundsOf(c.log)
	if err != nil {
		return err
	}
	var batch []*raft.Log
	for index, size := max(1, bounds[0]), 0; index <= bounds[1]; index++ {
		entry := new(raft.Log)
		if err := c.read(c.log, index, entry); err != nil {
			return err
		}
		batch, size = append(batch, entry), size+dataBytes(entry)
		if size < storedBytesMax && len(batch) < convertedEntriesMax && index < bounds[1] {
			continue
		}
		if err := to.StoreLogs(withChecksums(batch)); err != nil {
			return err
		}
		batch, size = batch[:0], 0
	}
	return nil
}

// read verifies an entry, so that damage never gets a fresh checksum.
func (c conversion) read(log raft.LogStore, index uint64, entry *raft.Log) error {
	err := readVerified(log, index, entry, c.config.Verify)
	if errors.Is(err, raft.ErrLogNotFound) {
		return damaged("log entry %d is missing", index)
	}
	return err
}

// checkCopy compares the two logs that a directory has at the start. They can differ if somebody has
// copied one data directory over another.
func (c conversion) checkCopy() error {
	log, err := c.openOwnLog(c.to, c.identity, false, c.config.Logger)
	if err != nil {
		return err
	}
	differ := fmt.Errorf("%w: it has both %s and %s, and they differ; move away the one that the node did not use last",
		ErrOtherLogStore, boltLogFile, walLogDir)
	return errors.Join(c.compare(log, differ), log.Close())
}

// compare returns differ unless other has the same entries as the old log.
func (c conversion) compare(other raft.LogStore, differ error) error {
	bounds, err := boundsOf(c.log)
	otherBounds, otherErr := boundsOf(other)
	if err := errors.Join(err, otherErr); err != nil || bounds != otherBounds {
		return cmp.Or(err, differ)
	}
	var a, b raft.Log
	for index := max(1, bounds[0]); index <= bounds[1]; index++ {
		err := errors.Join(c.read(c.log, index, &a), c.read(other, index, &b))
		if err != nil || a.Term != b.Term || a.Type != b.Type || !bytes.Equal(a.Data, b.Data) {
			return cmp.Or(err, differ)
		}
	}
	return nil
}

// useCopy opens the new log in place of the old one.
func (c conversion) useCopy() error {
	log, err := c.openOwnLog(c.to, c.identity, false, c.config.Logger)
	if err != nil {
		return err
	}
	old := c.log
	c.log, c.logStore = log, c.to
	return old.Close()
}

// boundsOf returns the first and the last index of a log.
func boundsOf(log raft.LogStore) ([2]uint64, error) {
	first, firstErr := log.FirstIndex()
	last, lastErr := log.LastIndex()
	return [2]uint64{first, last}, errors.Join(firstErr, lastErr)
}
