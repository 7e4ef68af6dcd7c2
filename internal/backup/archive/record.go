package archive

import (
	"context"
	"encoding/json"
	"time"
)

const (
	recordKey = "Archive"
	// recordPeriod is how often a node looks whether its record has changed.
	recordPeriod = time.Second
)

// Records keeps small values in the data directory of the node.
type Records interface {
	Get(key []byte) ([]byte, error)
	Set(key, value []byte) error
}

// record is what a node remembers about its archive across a restart. It does not change while the
// archive is healthy.
type record struct {
	Location string `json:"location"`
	Series   string `json:"series,omitempty"`  // the last one that had a state
	Mounted  bool   `json:"mounted,omitempty"` // the directory was a mount point
	Loss     string `json:"loss,omitempty"`    // the last one, and when it was found
	LossMs   int64  `json:"lossMs,omitempty"`
	// Overdue is an entry whose upload is late, and OverdueMs says when it was applied.
	Overdue   uint64 `json:"overdue,omitempty"`
	OverdueMs int64  `json:"overdueMs,omitempty"`
}

// loadRecord returns the zero value if there is no record that can be read. The archive works
// without it, and the storage reports its own failures.
func loadRecord(records Records) (r record) {
	data, err := records.Get([]byte(recordKey))
	if err != nil || json.Unmarshal(data, &r) != nil {
		return record{}
	}
	return r
}

// keepRecord stores each change of the record until the Writer stops.
func (w *Writer) keepRecord(ctx context.Context, saved record) {
	for !w.isStopping() {
		w.pause(ctx, recordPeriod)
		if ctx.Err() != nil {
			return
		}
		// A follower hears of an upload a second or two later.
		current := w.progress.toRecord(w.config.Interval + 3*recordPeriod)
		if current == saved {
			continue
		}
		data, err := json.Marshal(current)
		if err == nil {
			err = w.config.Records.Set([]byte(recordKey), data)
		}
		if err != nil {
			w.config.Logger.Warn("cannot save the status of continuous backup in the data directory; check the disk", "error", err)
			return
		}
		saved = current
	}
}
