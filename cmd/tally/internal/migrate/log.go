package migrate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"

	"tally/fsm"
)

// file is an old log or stable.bolt.
type file interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

func openBolt(path string) (file, error) {
	if err := checkNotEmpty(path); err != nil {
		return nil, err
	}
	return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: time.Second}})
}

// checkNotEmpty keeps bbolt from creating a database in place of a lost one.
func checkNotEmpty(path string) error {
	info, err := os.Stat(path)
	if err == nil && info.Size() == 0 {
		err = errors.New("the file is empty")
	}
	return err
}

func openWAL(path string) (file, error) {
	if err := checkNotEmpty(filepath.Join(path, metadb.FileName)); err != nil {
		return nil, err
	}
	list := &metadb.BoltMetaDB{}
	log, err := wal.Open(path, wal.WithLogger(hclog.NewNullLogger()), wal.WithMetaStore(list),
		wal.WithSegmentFiler(segments{segment.NewFiler(path, walfs.New()), path}))
	if err != nil {
		return nil, errors.Join(err, list.Close())
	}
	return walFile{log, list}, nil
}

// walFile also closes the list of segments, which raft-wal leaves open and locked.
type walFile struct {
	*wal.WAL
	list io.Closer
}

func (f walFile) Close() error { return errors.Join(f.WAL.Close(), f.list.Close()) }

// segments keeps raft-wal from repairing a log, which it would do without a word.
type segments struct {
	types.SegmentFiler
	dir string
}

// Create implements types.SegmentFiler. raft-wal calls it if the last segment is missing.
func (segments) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return nil, fmt.Errorf("the segment %s is missing", segment.FileName(info))
}

// Delete implements types.SegmentFiler. Unused segments stay.
func (segments) Delete(_, _ uint64) error { return nil }

// RecoverTail implements types.SegmentFiler. raft-wal takes the first bytes that it cannot read for
// a torn write, and drops the rest of the segment. But only the last batch can be torn, so the
// segment is damaged if more than one batch ends in that rest.
func (s segments) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	name := segment.FileName(info)
	data, err := os.ReadFile(filepath.Join(s.dir, name))
	if err != nil {
		return nil, err
	}
	if len(data) < int(info.SizeLimit) { // a segment is created at its full size
		return nil, fmt.Errorf("the segment %s is truncated", name)
	}
	tail, err := s.SegmentFiler.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	const frameBytes = 8 // of a commit frame, and the alignment of all frames
	end := int(reflect.ValueOf(tail).Elem().FieldByName("writer").FieldByName("writeOffset").Uint())
	batches := 0
	for at := end; at+frameBytes <= len(data); at += frameBytes {
		if binary.LittleEndian.Uint32(data[at:]) == uint32(segment.FrameCommit) {
			batches++
		}
	}
	if batches > 1 {
		return nil, errors.Join(fmt.Errorf("the segment %s is damaged after byte %d", name, end), tail.Close())
	}
	return tail, nil
}

// checkedLog verifies each entry that is read.
type checkedLog struct{ raft.LogStore }

// GetLog implements raft.LogStore.
func (l checkedLog) GetLog(index uint64, entry *raft.Log) error {
	if err := l.LogStore.GetLog(index, entry); err != nil {
		return err
	}
	switch {
	case entry.Index != index:
		return fmt.Errorf("it has the index %d", entry.Index)
	case entry.Type == raft.LogCommand:
		return fsm.VerifyEntry(entry)
	case entry.Type != raft.LogConfiguration && len(entry.Data) > 0:
		return fmt.Errorf("it has data, but its type is %v", entry.Type)
	case len(entry.Extensions) == crc32.Size && binary.BigEndian.Uint32(entry.Extensions) != checksum(entry.Data):
		return errors.New("the configuration's CRC-32C is wrong")
	}
	return nil
}

// checksum returns the CRC-32C of all parts together.
func checksum(parts ...[]byte) (crc uint32) {
	for _, part := range parts {
		crc = crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), part)
	}
	return crc
}
