package members

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/message"
	"tally/fsm"
	"tally/internal/replication/storage"
)

// The keys in the stable store. A new format needs a new number.
var (
	recordKey        = []byte("Lifecycle2") // a lifecycle.Record
	earlierRecordKey = []byte("Lifecycle1") // up to 0.25.0: an earlierRecord
	joiningKey       = []byte("Joining")    // up to 0.23.0: 1 for lifecycle.Record.Joining
)

// earlierRecord is the part of the record of 0.24.0 that means the same as today.
type earlierRecord struct {
	Joining   bool     `json:"joining,omitempty"`
	WaitEnded bool     `json:"waitEnded,omitempty"`
	Foreign   []string `json:"foreign,omitempty"`
}

// readJSON decodes the value of a key, and reports whether there is one.
func readJSON(stable raft.StableStore, key []byte, value any) (found bool, err error) {
	data, err := stable.Get(key)
	if errors.Is(err, storage.ErrKeyNotFound) || err == nil && len(data) == 0 {
		return false, nil
	}
	if err == nil && json.Unmarshal(data, value) != nil {
		err = storage.ErrDamaged
	}
	if err != nil {
		return false, fmt.Errorf("cannot read %s in the stable store: %w", key, err)
	}
	return true, nil
}

// ReadRecord returns the stored record of a node, and whether it has one.
func ReadRecord(stable raft.StableStore) (record lifecycle.Record, found bool, err error) {
	found, err = readJSON(stable, recordKey, &record)
	return record, found, err
}

// SaveRecord stores a record durably.
func SaveRecord(stable raft.StableStore, record lifecycle.Record) error {
	if err := stable.Set(recordKey, message.ToJSON(record)); err != nil {
		return fmt.Errorf("cannot save %s in the stable store: %w", recordKey, err)
	}
	return nil
}

// beginRecord returns the record with which a process begins, once it is on disk.
func beginRecord(store *storage.Store, facts lifecycle.Facts) (lifecycle.Record, error) {
	record, found, err := ReadRecord(store.Stable)
	if err != nil {
		return record, err
	}
	var earlier earlierRecord
	hasEarlier, err := readJSON(store.Stable, earlierRecordKey, &earlier)
	switch {
	case err != nil:
		return record, err
	case found && earlier.WaitEnded && !record.Served: // 0.24.0 has ended the wait, after a rollback from 0.25.0
		record = record.WithServed()
	case found:
		return record, nil
	case hasEarlier:
		record = lifecycle.FirstRecord(facts, lifecycle.Record{Joining: earlier.Joining, Served: earlier.WaitEnded, Foreign: earlier.Foreign})
	default:
		if record, err = firstRecord(store, facts); err != nil {
			return record, err
		}
	}
	return record, SaveRecord(store.Stable, record)
}

// firstRecord returns the record of a node that is new, or has data of a release before 0.24.0.
func firstRecord(store *storage.Store, facts lifecycle.Facts) (lifecycle.Record, error) {
	joining, err := store.Stable.GetUint64(joiningKey)
	if err != nil && !errors.Is(err, storage.ErrKeyNotFound) {
		return lifecycle.Record{}, fmt.Errorf("cannot read %s in the stable store: %w", joiningKey, err)
	}
	record := lifecycle.FirstRecord(facts, lifecycle.Record{Joining: joining == 1})
	if record.Stopped == nil {
		return record, nil
	}
	// These releases have not recorded that a restored node serves. Its address shows that only
	// after a second, and never if the node cannot call itself.
	written, err := hasWrites(store)
	if written {
		record = record.WithServed()
	}
	return record, err
}

// hasWrites reports whether a restored node, whose configuration has never changed, has accepted a
// write since its restore. A later snapshot may contain one.
func hasWrites(store *storage.Store) (bool, error) {
	snapshots, err := store.Snapshots.List()
	if err != nil || len(snapshots) == 0 {
		return false, err
	}
	if snapshots[0].Index > snapshots[0].ConfigurationIndex {
		return true, nil
	}
	last, err := store.Log.LastIndex()
	if err != nil {
		return false, err
	}
	for index := snapshots[0].Index + 1; index <= last; index++ {
		var entry raft.Log
		if err := store.Log.GetLog(index, &entry); err != nil {
			return false, fmt.Errorf("cannot read log entry %d: %w", index, err)
		}
		if command, err := fsm.DecodeCommand(entry.Data); err == nil && command.Type == fsm.TypeMutation {
			return true, nil
		}
	}
	return false, nil
}

// SetAsideClusters returns the clusters whose data lies in the folders, the newest first.
func SetAsideClusters(folders storage.Folders) (clusters []lifecycle.Resident) {
	for id, data := range folders(recordKey) {
		var record lifecycle.Record
		_ = json.Unmarshal(data, &record) // without a readable record, it replaces none
		clusters = append(clusters, lifecycle.Resident{ID: id, Replaces: record.Replaces})
	}
	return clusters
}
