package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"runtime/debug"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// OldLog is a log from before the cluster levels, which can only be read.
type OldLog interface {
	raft.LogStore
	io.Closer
	// Get returns a value that is stored beside the entries.
	Get(key []byte) ([]byte, error)
}

// OpenOldWAL opens a directory that hashicorp/raft-wal has written, for the read function of Convert.
// It changes no file, and ignores an unfinished write at the end. A corrupt entry is an error only
// when it is read, because a snapshot may cover it.
func OpenOldWAL(dir string) (_ OldLog, err error) {
	l := &walLog{dir: dir}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
		}
	}()
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	if l.db, err = bbolt.Open(walListPath(dir), 0o600, &bbolt.Options{ReadOnly: true, Timeout: boltLockWait}); err != nil {
		return nil, fmt.Errorf("%s cannot be read: %w", walListFile, boltError(err))
	}
	list, err := l.load()
	if err != nil {
		return nil, err
	}
	var data []byte
	for _, info := range list.Segments {
		data, err = readFileInto(data, filepath.Join(dir, info.name()))
		if errors.Is(err, fs.ErrNotExist) {
			return nil, damaged("the segment %s is missing", info.name())
		}
		if err != nil {
			return nil, err
		}
		l.segments = append(l.segments, scanSegment(info, data, 0))
	}
	if err := checkOldTail(l.tail(), data); err != nil {
		return nil, err
	}
	return oldWAL{l}, nil
}

// checkOldTail returns an error if the last segment may have lost entries at its end. raft-wal does
// not record how much it has synced, but only its last batch can be unfinished.
func checkOldTail(tail segment, data []byte) error {
	if len(data) < int(tail.SizeLimit) { // raft-wal creates a segment at its full size
		return damaged("the segment %s is truncated", tail.name())
	}
	unread := 0 // batches
	for at := tail.end; at < len(data); at += frameBytes {
		if kind, _ := frameAt(data, at); kind == commitFrame {
			unread++
		}
	}
	if unread > 1 || tail.lost == unknownIndex {
		return damaged("the segment %s is corrupt after byte %d", tail.name(), tail.end)
	}
	return nil
}

// oldWAL is a walLog that has no file open for writing.
type oldWAL struct{ *walLog }

var errReadOnly = errors.New("an old log can only be read")

// GetLog implements raft.LogStore.
func (l oldWAL) GetLog(index uint64, entry *raft.Log) error {
	err := l.walLog.GetLog(index, entry)
	if s, _ := l.find(index); err != nil && s.MinIndex <= index && index <= s.lost {
		return damaged("the segment %s is corrupt after byte %d: the CRC-32C of a batch is wrong", s.name(), s.intactBytes)
	}
	return err
}

// StoreLog implements raft.LogStore.
func (oldWAL) StoreLog(*raft.Log) error { return errReadOnly }

// StoreLogs implements raft.LogStore.
func (oldWAL) StoreLogs([]*raft.Log) error { return errReadOnly }

// DeleteRange implements raft.LogStore.
func (oldWAL) DeleteRange(_, _ uint64) error { return errReadOnly }
