// Package top shows a live cluster: its members, the groups that change most, and the busiest callers.
//
// It watches the groups and counts their events, so the rates are those of committed
// changes of all clients. If there are too many groups, the overview says which ones to watch.
package top

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"tally/client"
	"tally/counter"
)

// groupsMax is how many groups one watch can have.
const groupsMax = 1000

// listInterval is how often the monitor looks for new groups.
const listInterval = 2 * time.Second

// Config says what to monitor.
type Config struct {
	Client *client.Client
	// Prefix selects groups; "" selects all.
	Prefix string
}

// Monitor watches a cluster until Close.
type Monitor struct {
	config  Config
	rates   *rates
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup

	starting sync.Once
	started  chan struct{} // see start
	stalled  error         // read it after started

	mu     sync.Mutex
	listed []string // the watched groups, sorted
	err    error    // of the last listing or watch
	more   bool     // there are groups that are not watched
}

// Open starts a monitor.
func Open(config Config) *Monitor {
	m := &Monitor{config: config, rates: newRates(time.Now()), started: make(chan struct{})}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.running.Go(m.run)
	return m
}

// Close stops the monitor.
func (m *Monitor) Close() {
	m.cancel()
	m.running.Wait()
}

// WaitStarted waits until changes are counted, or until it is clear that none will be. It returns an
// error if ctx ends, or if no node serves the watch in the client's timeout.
func (m *Monitor) WaitStarted(ctx context.Context) error {
	select {
	case <-m.started:
		return m.stalled
	case <-ctx.Done():
		return ctx.Err()
	}
}

// start begins the first interval. Opening the watch takes several round trips, which must not count.
func (m *Monitor) start(stalled error) {
	m.starting.Do(func() {
		m.rates.begin(time.Now())
		m.stalled = stalled
		close(m.started)
	})
}

func (m *Monitor) startAfter(delay time.Duration) {
	m.running.Go(func() {
		select {
		case <-time.After(delay):
			m.start(nil)
		case <-m.ctx.Done():
		}
	})
}

// run lists the groups periodically. When the list has changed, it replaces the watch with a watch
// of the new list, starting at the same position.
func (m *Monitor) run() {
	var watch sync.WaitGroup
	defer watch.Wait()
	stop := func() {}
	defer func() { stop() }()
	var cursor string // used by one watch at a time
	for {
		listed, more, err := m.list()
		var failed bool // the watch may have ended
		m.update(func() { failed, m.err, m.more = m.err != nil, err, more })
		if err == nil && (failed || !slices.Equal(listed, m.listed)) { // only this goroutine writes m.listed
			stop()
			watch.Wait()
			m.update(func() { m.listed = listed })
			m.rates.keep(listed)
			if len(listed) > 0 {
				ctx, cancel := context.WithCancel(m.ctx)
				stop = cancel
				watch.Go(func() { m.watch(ctx, listed, &cursor) })
			}
		}
		if len(listed) == 0 {
			m.start(nil)
		}
		<-m.started // or the next watch could interrupt the first interval
		select {
		case <-m.ctx.Done():
			return
		case <-time.After(listInterval):
		}
	}
}

func (m *Monitor) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

// list returns the groups to watch, sorted, and whether there are more.
func (m *Monitor) list() (listed []string, more bool, err error) {
	for group, err := range m.config.Client.Groups(m.ctx, m.config.Prefix) {
		if err != nil {
			return nil, false, err
		}
		if len(listed) == groupsMax {
			more = true
			break
		}
		listed = append(listed, group.Group)
	}
	if more {
		overview, err := m.overview(m.ctx, groupsMax)
		if err != nil {
			return nil, false, err
		}
		listed = preferActive(listed, overview.Activity.Groups)
	}
	slices.Sort(listed)
	return listed, more, nil
}

// watch counts events until ctx ends. It starts after the event with the given
// cursor and updates the cursor.
func (m *Monitor) watch(ctx context.Context, groups []string, cursor *string) {
	defer m.start(nil)
	opened := time.Now()
	// The changes during the opening arrive at once after it. Let them pass before the interval.
	settle := sync.OnceFunc(func() { m.startAfter(time.Since(opened)) })
	selections := make([]client.Selection, len(groups))
	for i, group := range groups {
		selections[i].Group = group
	}
	options := []client.WatchOption{client.WhenStalled(m.start)}
	if *cursor != "" {
		options = append(options, client.From(*cursor))
	}
	for event, err := range m.config.Client.WatchGroups(ctx, selections, options...) {
		if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Code == counter.UnsupportedGroup && refusal.Operation != nil {
			// A group that existed before --refuse-groups matched it is listed, but cannot be
			// watched. Watch the other groups.
			if i := *refusal.Operation; i >= 0 && i < len(groups) && len(groups) > 1 {
				m.watch(ctx, slices.Concat(groups[:i], groups[i+1:]), cursor)
			}
			return
		}
		if err != nil {
			if !errors.Is(err, context.Canceled) {
				m.update(func() { m.err = err })
			}
			return
		}
		settle()
		m.rates.add(event)
		if event.Cursor != "" {
			*cursor = event.Cursor
		}
	}
}

// Snapshot is the state of the cluster at one time.
type Snapshot struct {
	Cluster   counter.Cluster `json:"cluster"`
	PerSecond float64         `json:"perSecond"` // of all watched groups
	Groups    []Group         `json:"groups"`    // the busiest first
	Watched   int             `json:"watched"`
	More      bool            `json:"more,omitempty"` // there are groups that are not watched
	// Callers are those of the last minute, whatever groups they use. Nil means that no overview arrived.
	Callers []counter.ActiveCaller `json:"callers,omitzero"`
	Err     error                  `json:"-"` // why the snapshot is incomplete
}

// Snapshot returns the current state, with at most limit groups and callers. Its rates are averages
// since the last call.
func (m *Monitor) Snapshot(ctx context.Context, limit int) Snapshot {
	cluster, err := m.config.Client.Cluster(ctx)
	s := Snapshot{Cluster: cluster}
	s.Groups, s.PerSecond = m.rates.busiest(limit, time.Now())
	if err == nil {
		var overview counter.Overview
		overview, err = m.overview(ctx, 1)
		s.Callers = overview.Callers[:min(limit, len(overview.Callers))]
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.Watched, s.More = len(m.listed), m.more
	s.Err = errors.Join(err, m.err)
	return s
}
