package storage

import (
	"sync/atomic"
	"time"
)

// gaugeWait is how long a scrape waits for a new value from the file system.
const gaugeWait = 100 * time.Millisecond

// diskGauge is a metric that asks the file system. It keeps its last value while that hangs, because
// the other metrics are needed most at that time.
type diskGauge struct {
	query    func() (uint64, error)
	querying atomic.Bool
	last     atomic.Value // a float64; -1 if the query has failed
}

func newDiskGauge(query func() (uint64, error)) *diskGauge {
	g := &diskGauge{query: query}
	g.refresh()
	return g
}

func (g *diskGauge) refresh() {
	value, err := g.query()
	if err != nil {
		g.last.Store(-1.0)
		return
	}
	g.last.Store(float64(value))
}

func (g *diskGauge) value() float64 {
	wasQuerying := g.querying.Swap(true)
	if !wasQuerying {
		refreshed := make(chan struct{})
		go func() {
			g.refresh()
			g.querying.Store(false)
			close(refreshed)
		}()
		select {
		case <-refreshed:
		case <-time.After(gaugeWait):
		}
	}
	return g.last.Load().(float64)
}
