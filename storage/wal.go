package storage

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"reflect"
	"runtime/debug"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// walLog is a log in a directory of segment files (hashicorp/raft-wal). It needs one fsync for each
// batch, where bbolt needs two, and deletes old entries by deleting files. Indexes must be
// consecutive.
//
// If raft-wal cannot read an entry in its last segment, it assumes a torn write and drops that
// entry and all later ones. Unlike bbolt, it therefore does not report damage there, and the node
// can lose acknowledged entries.
type walLog struct{ *wal.WAL }

var (
	_ logFile                = walLog{}
	_ raft.MonotonicLogStore = walLog{}
)

// openWAL opens the log in a directory, or creates it.
func openWAL(path string, logger hclog.Logger) (logFile, error) {
	if err := makeDir(path); err != nil {
		return nil, err
	}
	list := &metadb.BoltMetaDB{}
	log, err := openSegments(path, list, logger)
	if err == nil {
		return walLog{log}, nil
	}
	if closeErr := list.Close(); closeErr != nil { // a failed wal.Open leaves list open
		logger.Warn("the list of segments was not closed", "path", path, "error", closeErr)
	}
	if errors.Is(err, wal.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		err = damaged("it cannot be read: %v", err)
	}
	return nil, err
}

// openSegments opens the segments in list.
func openSegments(path string, list *metadb.BoltMetaDB, logger hclog.Logger) (log *wal.WAL, err error) {
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	if err := checkBolt(walListPath(path)); err != nil {
		return nil, boltError(err)
	}
	return wal.Open(path, wal.WithLogger(logger.Named("wal")), wal.WithMetaStore(list),
		wal.WithSegmentFiler(segmentFiler{segment.NewFiler(path, segmentFiles{walfs.New()})}))
}

// segmentFiler opens the segments of a log.
type segmentFiler struct{ types.SegmentFiler }

// RecoverTail opens the last segment for appending, even if the file is sealed.
//
// raft-wal seals a segment by appending an index, and then records that in the list of segments.
// After a crash in between, it would refuse all further entries. The index may be torn, so it is
// ignored, and raft-wal writes another one later. The library has no API for this.
func (f segmentFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	tail, err := f.SegmentFiler.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	fields := reflect.ValueOf(tail).Elem()
	writer := fields.FieldByName("writer")
	privateField(writer, "indexStart").SetZero()
	file := privateField(fields, "wf").Interface().(types.WritableFile)
	if err := eraseFrom(file, int64(writer.FieldByName("writeOffset").Uint())); err != nil {
		return nil, errors.Join(err, tail.Close())
	}
	return tail, nil
}

// privateField returns an unexported field of a struct as a value that can be read and set.
func privateField(of reflect.Value, name string) reflect.Value {
	field := of.FieldByName(name)
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}

// eraseFrom durably overwrites the remains of a torn write with zeros. Truncating the file would
// free its reserved disk space.
//
// raft-wal verifies a batch only if nothing follows it. With old frames after the last batch, it
// would accept that batch although it is torn, or take the old frames for further entries.
func eraseFrom(file types.WritableFile, offset int64) error {
	const blockBytes = 64 << 10
	block, zeros := make([]byte, blockBytes), make([]byte, blockBytes)
	for ; ; offset += blockBytes {
		n, err := file.ReadAt(block, offset)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if n == 0 {
			return file.Sync()
		}
		if bytes.Equal(block[:n], zeros[:n]) {
			continue
		}
		if _, err := file.WriteAt(zeros[:n], offset); err != nil {
			return err
		}
	}
}

// walListPath returns the path of the list of segments, which exists in every opened log.
func walListPath(path string) string { return filepath.Join(path, metadb.FileName) }

// GetLog implements raft.LogStore. It returns raft.ErrLogNotFound for a deleted entry. raft-wal
// still returns deleted entries of its last segment, and can close a deleted segment during a read.
func (l walLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.WAL.GetLog(index, entry)
	if first, _ := l.FirstIndex(); index < first || errors.Is(err, fs.ErrClosed) {
		return raft.ErrLogNotFound
	}
	if err == nil && entry.Index != index {
		return damaged("log entry %d has the index %d", index, entry.Index)
	}
	return err
}

// Get implements keyValueStore. It returns ErrKeyNotFound for an unknown key, where raft-wal
// returns nil, nil. It also recovers from the panic in raft-wal when a metadata bucket is missing.
func (l walLog) Get(key []byte) (value []byte, err error) {
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	value, err = l.WAL.Get(key)
	if err == nil && len(value) == 0 {
		return nil, ErrKeyNotFound
	}
	return value, err
}

// isMonotonic reports whether the indexes of a log must be consecutive.
func isMonotonic(log raft.LogStore) bool {
	monotonic, ok := log.(raft.MonotonicLogStore)
	return ok && monotonic.IsMonotonic()
}
