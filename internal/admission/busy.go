package admission

import (
	"sync/atomic"
	"time"
)

const (
	// A node is short of CPU if its polls take slowPoll, on average over about pollSamples. With a free
	// core, they take a tenth of that.
	slowPoll    = time.Millisecond
	pollSamples = 8
	// shortageLasts bridges the pauses in which a busy node waits for the others.
	shortageLasts = time.Second
	// busyItems are four of Raft's largest batches. So many wait only if the cluster is at its capacity.
	busyItems = 4096
	// A class with less than one in busyParts of the items is not the cause of a shortage.
	busyParts = 4
)

// load shows whether requests are slow because they are many.
type load struct {
	items      [classes]atomic.Int64 // of the requests that wait or hold a place
	poll       time.Duration         // moving average; Controller.mu guards it
	shortUntil atomic.Pointer[time.Time]
}

func (l *load) add(r Request)    { l.items[r.Class].Add(int64(max(1, r.Items))) }
func (l *load) remove(r Request) { l.items[r.Class].Add(-int64(max(1, r.Items))) }

func (l *load) recordPoll(took time.Duration, now time.Time) {
	l.poll += (took - l.poll) / pollSamples
	if l.poll >= slowPoll {
		l.shortUntil.Store(new(now.Add(shortageLasts)))
	}
}

func (l *load) isShortOfCPU() bool {
	until := l.shortUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// IsBusy reports whether the requests of a class would be faster if the class sent fewer.
func (c *Controller) IsBusy(class Class) bool {
	own, all := c.load.items[class].Load(), int64(0)
	for i := range c.load.items {
		all += c.load.items[i].Load()
	}
	return own >= busyItems || own*busyParts >= all && c.load.isShortOfCPU()
}
