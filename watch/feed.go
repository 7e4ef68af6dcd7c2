package watch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"tally/counter"
	"tally/internal/admission"
)

// Top names the first entries of a ranking. All followers of the same Top share one feed.
//
// Deprecated: the node watches rankings with live queries.
type Top struct {
	// Ranking is the name of a ranking of groups. If it is "", the contributors of Counter are ranked.
	Ranking   string
	Counter   counter.Name
	Limit     int
	Ascending bool
}

// Source says how a feed gets its pages.
//
// Deprecated: the node watches rankings with live queries.
type Source struct {
	// Read reads the page from the state of this node. It must not block.
	Read func() (counter.RankPage, *counter.Error)
	// Interval is how often the feed looks for changes.
	Interval time.Duration
}

// feeds has a feed for each Top with followers.
type feeds struct {
	mu      sync.Mutex
	open    map[Top]*feed
	running sync.WaitGroup
}

// A feed is a goroutine that reads the top of a ranking in each interval in which the log has grown.
// It wakes its followers only if the page has changed.
type feed struct {
	hub    *Hub
	top    Top
	source Source

	followers chain         // only its watchers are used
	uses      int           // number of followers; guarded by feeds.mu
	unused    chan struct{} // closed when the last follower has left

	reading sync.Mutex
	page    atomic.Pointer[Page]
}

// A Follower gets the pages of a feed. It has no queue: a slow client skips pages. It is not safe
// for concurrent use.
//
// Deprecated: the node watches rankings with live queries.
type Follower struct {
	feed    *feed
	watcher Watcher // only its signal is used
}

// Follow returns a follower of top, which counts as one watched group. The caller must close it.
// source is used only if top has no followers yet. The errors are those of Watch.
//
// Deprecated: the node watches rankings with live queries.
func (h *Hub) Follow(top Top, source Source) (*Follower, error) {
	h.feeds.mu.Lock()
	defer h.feeds.mu.Unlock()
	if err := h.admit(admission.Services, 1); err != nil { // under the lock, so that no feed starts after Close
		return nil, err
	}
	f := h.feeds.open[top]
	if f == nil {
		f = &feed{hub: h, top: top, source: source, unused: make(chan struct{})}
		h.feeds.open[top] = f
		h.feeds.running.Go(f.run)
	}
	f.uses++
	follower := &Follower{feed: f, watcher: Watcher{ready: make(chan struct{}, 1)}}
	f.followers.join(&follower.watcher)
	return follower, nil
}

// wake signals all followers.
func (s *feeds) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.open {
		f.followers.wake()
	}
}

func (f *feed) run() {
	ticker := time.NewTicker(max(f.source.Interval, time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			f.update(f.hub.published.Load())
		case <-f.unused:
			return
		case <-f.hub.waker.done:
			return
		}
	}
}

// update reads the page, unless the feed has one of at least the revision.
func (f *feed) update(revision uint64) {
	f.reading.Lock()
	defer f.reading.Unlock()
	if old := f.page.Load(); old == nil || old.Err != nil || old.Revision < revision {
		page := newPage(f.source.Read())
		if f.page.Store(page); old != nil && old.Version != page.Version {
			f.followers.wake()
		}
	}
}

// First returns a page that is not older than a revision which this node has applied. It returns the
// error of ctx, or one of Poll.
func (w *Follower) First(ctx context.Context, revision uint64) (*Page, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	w.feed.update(revision)
	return w.Poll()
}

// Ready returns a channel that receives a value when Poll may have another page or an error, and
// after Hub.WakeAll.
func (w *Follower) Ready() <-chan struct{} { return w.watcher.ready }

// Poll returns the newest page. Call First before. The errors are counter.ShuttingDown and
// counter.NoLeader, as for a Watcher.
func (w *Follower) Poll() (*Page, error) {
	if err := w.feed.hub.refusal(); err != nil {
		return nil, err
	}
	return w.feed.page.Load(), nil
}

// Close frees the resources of the follower. The feed ends with its last follower.
func (w *Follower) Close() {
	f, h := w.feed, w.feed.hub
	f.followers.leave(&w.watcher)
	h.feeds.mu.Lock()
	defer h.feeds.mu.Unlock()
	h.dismiss(admission.Services, 1)
	if f.uses--; f.uses == 0 {
		delete(h.feeds.open, f.top)
		close(f.unused)
	}
}
