package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"tally/counter"
	"tally/internal/events/packed"
)

// RequestsMax is how many requests can wait for one node's scan.
const RequestsMax = 1000

// History has the events of a node. watch.Hub implements and describes the methods.
type History interface {
	Seek(since time.Time) (position uint64, err error)
	Scan(position uint64, visit func(packed.Block)) error
	CompleteSince() (timeMs int64)
	Published() (revision uint64)
}

// A Scanner computes the timelines of one node. It is safe for concurrent use.
type Scanner struct {
	history History
	pace    pace
	places  chan struct{} // has an element for each request
	using   chan struct{} // has an element while a finished timeline is in memory

	mu      sync.Mutex
	arrived []*job // not yet taken by the goroutine
	running bool
}

// A job is a request in a scan. It belongs to the scanner's goroutine until done has received a value.
type job struct {
	fold
	ctx      context.Context
	arrived  time.Time
	position uint64 // the fold has all events up to this revision
	last     uint64 // no later revision concerns the fold
	done     chan error
}

// NewScanner returns a scanner. It needs no closing.
func NewScanner(history History) *Scanner {
	return &Scanner{history: history, pace: pace{published: history.Published}, places: make(chan struct{}, RequestsMax), using: make(chan struct{}, 1)}
}

// Timeline computes a timeline, and passes it to use, which must not wait for anything. The history must
// have published the revision of r.Current. An error that is no *counter.Error is a bug.
func (s *Scanner) Timeline(ctx context.Context, r Request, use func(*counter.Timeline)) error {
	select {
	case s.places <- struct{}{}:
		defer func() { <-s.places }()
	default:
		return retryLater("this node is already computing %d timelines; try another node, or this one later", RequestsMax)
	}
	began := time.Now()
	j := &job{Request: r, ctx: ctx, last: cmp.Or(r.Current.ModRevision, r.Current.Revision), done: make(chan error, 1)}
	var err error
	if j.position, err = s.history.Seek(time.UnixMilli(r.SinceMs)); err == nil && j.position < j.last {
		err = s.await(j)
	}
	switch {
	case errors.Is(err, counter.PositionTooOld):
		return s.tooOld(r.SinceMs)
	case err != nil:
		return err
	}
	return s.finish(j, began, use)
}

// finish lets one request at a time build and use its timeline. The requests of a sweep end together,
// and a timeline can take ten megabytes, so they would otherwise take all CPUs and gigabytes of memory.
func (s *Scanner) finish(j *job, asked time.Time, use func(*counter.Timeline)) error {
	select {
	case s.using <- struct{}{}:
		defer func() { <-s.using }()
		s.pace.pause(j.ctx)
	case <-j.ctx.Done():
	}
	if j.ctx.Err() != nil {
		return retryLater("this node is busy with other timelines; try another node, or this one later")
	}
	began := time.Now()
	t, err := j.finish()
	if err == nil {
		use(&t)
	}
	s.pace.charge(time.Since(began), time.Since(asked))
	return err
}

// await hands a job to the goroutine, and waits for its end. It does not wait for a disk that hangs.
func (s *Scanner) await(j *job) error {
	s.mu.Lock()
	j.arrived, s.arrived = time.Now(), append(s.arrived, j)
	if !s.running {
		s.running = true
		go s.run()
	}
	s.mu.Unlock()
	select {
	case err := <-j.done:
		return err
	case <-j.ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()
		s.arrived = slices.DeleteFunc(s.arrived, func(other *job) bool { return other == j })
		return retryLater("this node could not read all changes since %s in time; choose a later since, or try another node", counter.TimeText(j.SinceMs))
	}
}

// run is the goroutine.
func (s *Scanner) run() {
	p := pass{history: s.history}
	began := time.Now()
	p.yield = func() {
		s.pace.charge(time.Since(began), p.longestWait())
		if len(p.jobs) > 0 {
			s.pace.pause(context.Background())
		}
		began = time.Now()
	}
	for s.admit(&p) {
		advance(&p)
		p.yield()
	}
}

// admit adds the new jobs to p. If p has none, it reports false, and the goroutine must end.
func (s *Scanner) admit(p *pass) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.add(s.arrived)
	s.arrived, s.running = nil, len(p.jobs) > 0
	return s.running
}

// advance is p.advance, but a panic fails only the jobs.
func advance(p *pass) {
	defer func() {
		if fault := recover(); fault != nil {
			p.fail(fmt.Errorf("a scan for timelines panicked: %v\n%s", fault, debug.Stack()))
		}
	}()
	p.advance()
}

func (s *Scanner) tooOld(sinceMs int64) error {
	earliest := s.history.CompleteSince()
	if earliest == 0 {
		return counter.Errorf(counter.PositionTooOld, "this node keeps no history, and no other node has all changes since %s; run the nodes with --history",
			counter.TimeText(sinceMs)).WithParam("since")
	}
	err := counter.Errorf(counter.PositionTooOld, "the history lacks changes since %s; ask with since=%s or later; "+
		"earlier ones were deleted because of --history or --history-bytes-max, or precede a restore",
		counter.TimeText(sinceMs), counter.TimeText(earliest)).WithParam("since")
	err.EarliestMs = earliest
	return err
}

func retryLater(format string, arguments ...any) error {
	err := counter.Errorf(counter.Overloaded, format, arguments...)
	err.RetryAfter = time.Second
	return err
}
