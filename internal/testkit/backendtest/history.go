package backendtest

import (
	"math"
	"time"

	"tally/counter"
)

// QuietHistory is a watch.History in which nothing has changed since any time. It has no old events.
type QuietHistory struct{}

// Publish implements watch.History.
func (QuietHistory) Publish(uint64, []counter.Event) {}

// Restored implements watch.History.
func (QuietHistory) Restored(uint64) {}

// Read implements watch.History.
func (QuietHistory) Read(uint64, string) ([]counter.Event, uint64, error) {
	return nil, 0, counter.Errorf(counter.PositionTooOld, "the history has no events")
}

// Seek implements watch.History.
func (QuietHistory) Seek(time.Time) (uint64, error) { return math.MaxUint64, nil }
