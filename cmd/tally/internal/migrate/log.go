package migrate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"tally/fsm"
	"tally/internal/replication/storage"
)

// file is an old log or stable.bolt.
type file = storage.OldLog

func openBoltLog(path string) (file, error) { return openBolt(path) }

func openBolt(path string) (*raftboltdb.BoltStore, error) {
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
