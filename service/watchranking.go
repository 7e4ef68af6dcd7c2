package service

import (
	"cmp"
	"context"
	"time"

	"tally/counter"
	"tally/identity"
	"tally/internal/backend"
	"tally/watch"
)

// RankingWatchRequest says of which ranking to watch the top.
//
// Deprecated: the node watches rankings with live queries.
type RankingWatchRequest struct {
	Top watch.Top
	// Interval is the shortest time between two pages.
	Interval time.Duration
	// Authenticate checks the caller's credentials again, after KeysChanged.
	Authenticate func() (identity.Principal, error)
}

// RankingWatch is an admitted watch of the top of a ranking. One goroutine calls First, then Poll
// whenever the watch is ready, and at last Close. Watches share their pages, so each page is checked
// against the caller's permissions.
//
// Deprecated: the node watches rankings with live queries.
type RankingWatch struct {
	admitted Watch // has no Watcher
	follower *watch.Follower
	top      watch.Top
	paced    time.Time // one interval after the start
}

// WatchRanking starts a watch of the top of a ranking.
//
// Deprecated: use a live query, as the node does.
func (s *Service) WatchRanking(c *Caller, r *RankingWatchRequest) (*RankingWatch, *counter.Error) {
	top := r.Top
	q := counter.RankQuery{Limit: top.Limit, Ascending: top.Ascending}
	w := &RankingWatch{top: top, paced: time.Now().Add(r.Interval), admitted: s.newWatch(c, r.Authenticate)}
	w.admitted.taken = int64(top.Limit+entriesPerGroup-1) / entriesPerGroup
	if err := cmp.Or(c.Principal.Check(identity.WatchCounters), w.checkName(), q.Check()); err != nil {
		return nil, err
	}
	if !backend.HasContributions(s.node) || s.config.Hub == nil {
		return nil, counter.Errorf(counter.RouteNotFound, "this server has no watches of rankings")
	}
	read := func() (page counter.RankPage, err error) {
		if top.Ranking == "" {
			return s.node.Contributors(context.Background(), counter.Caller{}, top.Counter, q, true)
		}
		return s.node.Ranking(context.Background(), counter.Caller{}, top.Ranking, q, true)
	}
	source := watch.Source{Interval: r.Interval, Read: func() (counter.RankPage, *counter.Error) {
		page, err := read()
		return page, s.Classify(new(Caller), err)
	}}
	if err := s.watchers.Take(c, w.admitted.taken); err != nil {
		return nil, err
	}
	var err error
	if w.follower, err = s.config.Hub.Follow(top, source); err != nil {
		s.watchers.Release(c, w.admitted.taken)
		return nil, s.Classify(c, err)
	}
	return w, nil
}

// checkName checks what can be checked without a page.
func (w *RankingWatch) checkName() *counter.Error {
	if w.top.Ranking != "" {
		return counter.CheckRankingName(w.top.Ranking)
	}
	return w.admitted.service.CheckContributors(w.Caller(), w.top.Counter, identity.Read, identity.Watch)
}

// Caller returns the caller of the watch.
func (w *RankingWatch) Caller() *Caller { return &w.admitted.Caller }

// First returns the current page. Unless stale is set, it has every change that was acknowledged
// before. It counts as a read. The quota is nil if it was not counted.
//
// resumed means that the client continues an earlier watch. A busy ranking would use up the call
// limit, so such a watch is not counted. Instead it gets no more than a stream: the page of this
// node, after one interval.
func (w *RankingWatch) First(ctx context.Context, stale, resumed bool) (*watch.Page, *counter.Quota, *counter.Error) {
	s, c := w.admitted.service, w.Caller()
	counted := c.counted()
	if resumed && c.UnderLimit() {
		counted, stale = counter.Caller{}, true
		select {
		case <-time.After(time.Until(w.paced)):
		case <-ctx.Done():
			return nil, nil, disconnected()
		}
	}
	// Any read waits until this node has applied those changes, and tells their revision.
	limited, cancel := s.limitTime(ctx, c)
	defer cancel()
	reading, err := s.node.Read(limited, counted, cmp.Or(w.top.Ranking, w.top.Counter.Group), nil, stale)
	if err != nil {
		return nil, nil, s.Classify(c, err)
	}
	page, err := w.follower.First(ctx, reading.Revision)
	if ctx.Err() != nil {
		return nil, nil, disconnected()
	}
	page, refusal := w.check(page, err)
	return page, reading.Quota, refusal
}

// Ready returns a channel that receives a value when Poll may have another page or an error.
func (w *RankingWatch) Ready() <-chan struct{} { return w.follower.Ready() }

// Poll returns the newest page. The watch can continue after counter.RankingNotReady, and must end
// after any other error.
func (w *RankingWatch) Poll() (*watch.Page, *counter.Error) { return w.check(w.follower.Poll()) }

// check returns the page if the caller may still see it. Its token can have expired, and the rules
// or the declaration can have been replaced.
func (w *RankingWatch) check(page *watch.Page, failure error) (*watch.Page, *counter.Error) {
	if err := cmp.Or(w.admitted.Refusal(), w.admitted.service.Classify(w.Caller(), failure), w.checkName()); err != nil {
		return nil, err
	}
	if page.Ranking.Name != "" {
		if err := CheckRanking(w.Caller(), &page.Ranking, identity.Watch); err != nil {
			return nil, err
		}
	}
	if page.Err != nil {
		return nil, new(*page.Err) // a copy, because other watches share it
	}
	return page, nil
}

// Close ends the watch.
func (w *RankingWatch) Close() {
	w.follower.Close()
	w.admitted.service.watchers.Release(w.Caller(), w.admitted.taken)
}
