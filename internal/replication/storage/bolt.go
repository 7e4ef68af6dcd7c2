package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"strings"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

const (
	// boltLockWait is how long to wait for another process that has the file open.
	boltLockWait = time.Second
	// boltMmapBytes is the address space reserved for a file, which costs neither memory nor disk
	// space. A file that outgrows it must be remapped, and remapping waits for all readers.
	boltMmapBytes = 1 << 30
	// stableReservedBytes is the disk space preallocated for the stable store, more than it ever
	// needs.
	stableReservedBytes = 1 << 20
)

// boltOptions returns the options of the files that the node writes. NoFreelistSync saves a page
// in every commit. In return, opening a file reads all its pages to find the free ones.
func boltOptions() *bbolt.Options {
	return &bbolt.Options{
		Timeout:         boltLockWait,
		NoFreelistSync:  true,
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: boltMmapBytes,
		NoStatistics:    true,
	}
}

// openBoltStable opens or creates the stable store.
func openBoltStable(path string) (store *raftboltdb.BoltStore, err error) {
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	if err := checkBolt(path); err != nil {
		return nil, boltError(err)
	}
	store, err = raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		BoltOptions:             boltOptions(),
		MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return nil, boltError(err)
	}
	reserveDisk(path, stableReservedBytes)
	return store, nil
}

// openBoltLog opens or creates the log.
func openBoltLog(path string) (_ logFile, err error) {
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	if err := checkBolt(path); err != nil {
		return nil, boltError(err)
	}
	db, err := bbolt.Open(path, 0o600, boltOptions())
	if err != nil {
		return nil, boltError(err)
	}
	log, err := newBoltLog(db)
	if err != nil {
		return nil, errors.Join(boltError(err), db.Close())
	}
	return log, nil
}

// checkBolt returns an error, or panics, if a file is truncated or has damaged pages. Callers must
// recover. Opening the file for writing would also find the damage, but bbolt would then panic on
// its own goroutine, where recovery is impossible.
func checkBolt(path string) (err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	file, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: boltLockWait})
	if err != nil && strings.HasPrefix(err.Error(), "file size too small") { // bbolt has no value for it
		return damaged("the file is truncated: it has %d bytes", info.Size())
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return file.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return damaged("the file is truncated: it has %d of %d bytes", info.Size(), tx.Size())
		}
		return tx.ForEach(func(_ []byte, bucket *bbolt.Bucket) error {
			bucket.Stats() // reads every page
			return nil
		})
	})
}

// boltError translates the errors of bbolt.
func boltError(err error) error {
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("%w: another process holds the file; stop it first", ErrInUse)
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrVersionMismatch), errors.Is(err, bolterrors.ErrChecksum):
		return damaged("it cannot be read: %v", err)
	}
	return err
}

// readStable reads one value of a stable store that no node uses, and changes nothing.
func readStable(path string, key []byte) (_ []byte, err error) {
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	store, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: boltLockWait}})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return store.Get(key)
}
