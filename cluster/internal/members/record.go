package members

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/message"
	"tally/internal/replication/storage"
)

// recordKey names the lifecycle.Record in the stable store. A new format needs a new number.
var recordKey = []byte("Lifecycle1")

// ReadRecord returns the stored record of a node, or nil if it has none.
func ReadRecord(stable raft.StableStore) (*lifecycle.Record, error) {
	data, err := stable.Get(recordKey)
	if errors.Is(err, storage.ErrKeyNotFound) || err == nil && len(data) == 0 {
		return nil, nil
	}
	record := new(lifecycle.Record)
	if err == nil && json.Unmarshal(data, record) != nil {
		err = storage.ErrDamaged
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s in the stable store: %w", recordKey, err)
	}
	return record, nil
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
	stored, err := ReadRecord(store.Stable)
	if err != nil {
		return lifecycle.Record{}, err
	}
	var flags [2]bool
	for i, key := range []string{"Joining", "RestoredAlone"} { // what 0.23.0 has stored instead
		value, err := store.Stable.GetUint64([]byte(key))
		if err != nil && !errors.Is(err, storage.ErrKeyNotFound) {
			return lifecycle.Record{}, fmt.Errorf("cannot read %s in the stable store: %w", key, err)
		}
		flags[i] = value == 1
	}
	record := lifecycle.FirstRecord(facts, stored, store.FormerClusters(), flags[0], flags[1])
	return record, SaveRecord(store.Stable, record)
}
