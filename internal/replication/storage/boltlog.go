package storage

import (
	"bytes"
	"encoding/binary"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"tally/internal/replication/logentry"
)

// The buckets of log.bolt.
var (
	entriesBucket = []byte("logs") // maps the index, big-endian, to the entry
	valuesBucket  = []byte("conf") // see keyValueStore
)

const (
	// reusedBufferBytesMax is the size of the largest buffer that is reused for the next batch.
	reusedBufferBytesMax = 1 << 20

	// touchedBytesMax is the amount of I/O after which the file's mapped pages are released.
	// Otherwise the whole file would stay resident, costing an extra 50 MB on a node with 200,000
	// groups.
	touchedBytesMax = 8 << 20
	// logReservedBytes is how much disk space is reserved after the end of the file.
	logReservedBytes = 2 * touchedBytesMax
	// commitBytes is the approximate I/O overhead of a transaction, excluding its entries.
	commitBytes = 32 << 10
)

// boltLog stores the Raft log in log.bolt. It replaces the log store of raft-boltdb, which needs
// twice the CPU time for a large batch and leaves pages half full.
type boltLog struct {
	db      *bbolt.DB
	buffer  []byte       // the encoded entries of a batch; used only in a write transaction
	touched atomic.Int64 // bytes read and written since the pages were released
	reading sync.RWMutex // held for reading by view; see zeroFreePages
}

var _ logFile = (*boltLog)(nil)

// newBoltLog returns the log stored in db. Closing the log closes db.
func newBoltLog(db *bbolt.DB) (*boltLog, error) {
	err := db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{entriesBucket, valuesBucket} {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	l := &boltLog{db: db}
	l.touch(touchedBytesMax) // opening has read the whole file
	return l, nil
}

// touch counts bytes that were read or written. After touchedBytesMax it releases the pages of the
// file and reserves disk space. It must not be called inside a transaction.
func (l *boltLog) touch(bytes int) {
	if l.touched.Add(int64(bytes)) < touchedBytesMax {
		return
	}
	l.touched.Store(0)
	// The transaction keeps bbolt from remapping the file. View fails only if the file is closed,
	// in which case there is nothing to release.
	_ = l.db.View(func(tx *bbolt.Tx) error {
		releaseMapped(l.db.Info().Data, uintptr(tx.Size()))
		reserveDisk(l.db.Path(), tx.Size()+logReservedBytes)
		return nil
	})
}

// view runs a transaction that reads pages.
func (l *boltLog) view(read func(*bbolt.Tx) error) error {
	l.reading.RLock()
	defer l.reading.RUnlock()
	return l.db.View(read)
}

// Close waits for running transactions.
func (l *boltLog) Close() error { return l.db.Close() }

// FirstIndex implements raft.LogStore.
func (l *boltLog) FirstIndex() (uint64, error) { return l.indexAt((*bbolt.Cursor).First) }

// LastIndex implements raft.LogStore.
func (l *boltLog) LastIndex() (uint64, error) { return l.indexAt((*bbolt.Cursor).Last) }

// indexAt returns the index of the first or last entry, or 0 if the log is empty.
func (l *boltLog) indexAt(seek func(*bbolt.Cursor) (key, value []byte)) (index uint64, err error) {
	err = l.view(func(tx *bbolt.Tx) error {
		if key, _ := seek(tx.Bucket(entriesBucket).Cursor()); key != nil {
			index = binary.BigEndian.Uint64(key)
		}
		return nil
	})
	return index, err
}

// GetLog implements raft.LogStore.
func (l *boltLog) GetLog(index uint64, entry *raft.Log) error {
	defer func() { l.touch(len(entry.Data)) }()
	return l.view(func(tx *bbolt.Tx) error {
		encoded := tx.Bucket(entriesBucket).Get(keyOf(index))
		if encoded == nil {
			return raft.ErrLogNotFound
		}
		// Decode a copy, because encoded points into the mapped file.
		decoded, rest, ok := logentry.Decode(bytes.Clone(encoded))
		if !ok || len(rest) > 0 || decoded.Index != index {
			return damaged("log entry %d cannot be read", index)
		}
		*entry = decoded
		return nil
	})
}

// StoreLog implements raft.LogStore.
func (l *boltLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It stores all entries in one transaction, which is
// synced when it returns.
func (l *boltLog) StoreLogs(entries []*raft.Log) error {
	touched := commitBytes
	defer func() { l.touch(touched) }()
	return l.db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket(entriesBucket)
		// Entries are only appended. By default, bbolt leaves half of each page free for
		// insertions, and would write a file twice as long.
		bucket.FillPercent = 1
		// bbolt requires the values to stay valid until the commit. Growing the buffer is safe,
		// because earlier values still point into the old array.
		buffer := l.buffer[:0]
		for _, entry := range entries {
			start := len(buffer)
			buffer = logentry.Append(buffer, entry)
			if err := bucket.Put(keyOf(entry.Index), buffer[start:len(buffer):len(buffer)]); err != nil {
				return err
			}
		}
		touched += len(buffer)
		if l.buffer = buffer; cap(buffer) > reusedBufferBytesMax {
			l.buffer = nil
		}
		return nil
	})
}

// DeleteRange implements raft.LogStore, in one transaction.
func (l *boltLog) DeleteRange(minimum, maximum uint64) error {
	touched := commitBytes
	defer func() { l.touch(touched) }()
	return l.db.Update(func(tx *bbolt.Tx) error {
		cursor := tx.Bucket(entriesBucket).Cursor()
		for key, value := cursor.Seek(keyOf(minimum)); key != nil; key, value = cursor.Next() {
			if binary.BigEndian.Uint64(key) > maximum {
				return nil
			}
			touched += len(value)
			if err := cursor.Delete(); err != nil {
				return err
			}
		}
		return nil
	})
}

// Get implements keyValueStore.
func (l *boltLog) Get(key []byte) (value []byte, err error) {
	err = l.view(func(tx *bbolt.Tx) error {
		found := tx.Bucket(valuesBucket).Get(key)
		if found == nil {
			return ErrKeyNotFound
		}
		value = bytes.Clone(found)
		return nil
	})
	return value, err
}

// Set implements keyValueStore.
func (l *boltLog) Set(key, value []byte) error {
	return l.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(valuesBucket).Put(key, value) })
}

func keyOf(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }
