package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/bbolt"
)

const (
	walListFile = "wal-meta.db"
	// walListReservedBytes is the disk space preallocated for the list, enough for about a
	// thousand segments.
	walListReservedBytes = 1 << 20
)

// The buckets and the key of wal-meta.db.
var (
	walListBucket   = []byte("wal-meta")
	walListKey      = []byte("m")      // its value is a segmentList
	walValuesBucket = []byte("stable") // see keyValueStore
)

// walListPath returns the path of the list of segments, which exists in every opened log.
func walListPath(dir string) string { return filepath.Join(dir, walListFile) }

// segmentList says which segments the log consists of. It is stored as JSON.
type segmentList struct {
	NextSegmentID uint64
	Segments      []segmentInfo
	// Checksum is the CRC-32C of the JSON without this field. Release 0.9.0 ignores the field and
	// drops it when it changes the list, so it is never out of date.
	Checksum *uint32 `json:",omitempty"`
}

func (l segmentList) checksum() (uint32, error) {
	l.Checksum = nil
	encoded, err := json.Marshal(l)
	return castagnoli(encoded), err
}

// add ends the list with a segment, whose entries replace those with the same or higher indexes.
func (l *segmentList) add(next segmentInfo) {
	l.Segments = slices.DeleteFunc(l.Segments, func(s segmentInfo) bool { return s.MinIndex >= next.BaseIndex })
	if n := len(l.Segments); n > 0 {
		l.Segments[n-1].MaxIndex = next.BaseIndex - 1
	}
	l.Segments = append(l.Segments, next)
}

// decodeSegmentList returns a list with at least one segment, whose indexes are consecutive.
func decodeSegmentList(encoded []byte) (list segmentList, err error) {
	decoder := json.NewDecoder(bytes.NewReader(encoded))
	decoder.DisallowUnknownFields() // a damaged name would look like an absent field
	if err := decoder.Decode(&list); err != nil {
		return list, damaged("the list of segments cannot be read: %v", err)
	}
	if sum, err := list.checksum(); err != nil || list.Checksum != nil && *list.Checksum != sum {
		return list, damaged("the CRC-32C of the list of segments is wrong")
	}
	last := len(list.Segments) - 1
	ok := last >= 0 && list.Segments[last].ID+1 == list.NextSegmentID
	for i, s := range list.Segments {
		ok = ok && s.Codec == segmentCodec && s.sealed() == (i < last) && 0 < s.BaseIndex && s.BaseIndex <= s.MinIndex &&
			(i == 0 || s.MinIndex == s.BaseIndex) &&
			(i == last || s.MinIndex <= s.MaxIndex && s.MaxIndex+1 == list.Segments[i+1].BaseIndex)
	}
	if !ok {
		return list, damaged("the list of segments contradicts itself")
	}
	return list, nil
}

// walList is wal-meta.db, a bbolt file with the list of segments and a few values.
type walList struct{ db *bbolt.DB }

// openWALList opens the file in dir, or creates it. The caller recovers from panics; see checkBolt.
func openWALList(dir string) (_ walList, created bool, err error) {
	path := walListPath(dir)
	info, err := os.Stat(path)
	if created = errors.Is(err, os.ErrNotExist); err == nil && info.Size() == 0 {
		return walList{}, false, damaged("%s is empty", walListFile)
	}
	if err := checkBolt(path); err != nil {
		return walList{}, false, boltError(err)
	}
	options := boltOptions()
	options.InitialMmapSize = 0 // or bbolt would extend the file by 16 MiB
	db, err := bbolt.Open(path, 0o600, options)
	if err != nil {
		return walList{}, false, boltError(err)
	}
	reserveDisk(path, walListReservedBytes)
	return walList{db}, created, nil
}

func (l walList) load() (segmentList, error) {
	encoded, err := l.get(walListBucket, walListKey)
	if errors.Is(err, ErrKeyNotFound) {
		err = damaged("%s has no list of segments", walListFile)
	}
	if err != nil {
		return segmentList{}, err
	}
	return decodeSegmentList(encoded)
}

// save replaces the list atomically, with two syncs.
func (l walList) save(segments []segment) error {
	list := segmentList{NextSegmentID: segments[len(segments)-1].ID + 1}
	for _, s := range segments {
		list.Segments = append(list.Segments, s.segmentInfo)
	}
	sum, err := list.checksum()
	if err != nil {
		return err
	}
	list.Checksum = &sum
	encoded, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return l.put(walListBucket, walListKey, encoded)
}

// Get implements keyValueStore.
func (l walList) Get(key []byte) ([]byte, error) { return l.get(walValuesBucket, key) }

// Set implements keyValueStore.
func (l walList) Set(key, value []byte) error { return l.put(walValuesBucket, key, value) }

func (l walList) get(bucket, key []byte) (value []byte, err error) {
	err = l.db.View(func(tx *bbolt.Tx) error {
		if b := tx.Bucket(bucket); b != nil {
			value = bytes.Clone(b.Get(key))
		}
		if value == nil {
			return ErrKeyNotFound
		}
		return nil
	})
	return value, err
}

func (l walList) put(bucket, key, value []byte) error {
	return l.db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucket)
		if err != nil {
			return err
		}
		return b.Put(key, value)
	})
}
