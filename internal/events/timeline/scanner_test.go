package timeline

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/events/packed"
)

// The comparison of timelines with the change feed is in package httpapi.

const (
	blocks   = 1000
	streams  = 200
	readTime = time.Millisecond
)

// A history has one revision in each second from 1970 on, which increases each stream by 1. A read takes
// readTime, and returns one revision.
type history struct {
	reads    atomic.Int64
	slowdown time.Duration      // is added to readTime
	writes   bool               // the node keeps applying writes
	fault    func(uint64) error // is called before each read, unless nil
}

func (*history) Seek(since time.Time) (uint64, error) { return uint64(since.Unix() - 1), nil }
func (*history) CompleteSince() int64                 { return 501_000 }

func (h *history) Published() uint64 {
	if h.writes {
		return uint64(time.Now().UnixNano())
	}
	return 0
}

var ids = sync.OnceValue(func() (ids []string) {
	for i := range streams {
		ids = append(ids, fmt.Sprint("live:", i))
	}
	return ids
})

func (h *history) Scan(position uint64, visit func(packed.Block)) error {
	h.reads.Add(1)
	time.Sleep(readTime + h.slowdown)
	if h.fault != nil {
		if err := h.fault(position); err != nil {
			return err
		}
	}
	b := packed.Block{Revision: position + 1, TimeMs: int64(position+1) * 1000}
	var before counter.Event
	for _, id := range ids() {
		e := counter.Event{Revision: b.Revision, TimeMs: b.TimeMs, Kind: counter.Increase, Group: id, Key: "n", Value: int64(b.Revision), Delta: 1}
		b.Events, before = packed.Append(b.Events, &e, &before), e
	}
	visit(b)
	return nil
}

// ask requests a stream's timeline from a second on, and checks it.
func ask(ctx context.Context, s *Scanner, stream int, since int64) error {
	var got *counter.Timeline
	err := s.Timeline(ctx, Request{
		SinceMs: since * 1000, UntilMs: blocks*1000 + 1, StepMs: 60_000,
		Current: counter.Reading{Group: ids()[stream], Revision: blocks},
	}, func(t *counter.Timeline) { got = t })
	if err != nil {
		return err
	}
	if n := got.Counters["n"]; got.ChangeCount != blocks-since+1 || *n.Start != since-1 || n.Peak != blocks {
		err = fmt.Errorf("since %d: got %d changes, from %d to %d", since, got.ChangeCount, *n.Start, n.Peak)
	}
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func TestRequestsShareAScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := new(history)
		s := NewScanner(h)
		var requests sync.WaitGroup
		for i := range streams {
			requests.Go(func() { must(t, ask(t.Context(), s, i/2, 1+int64(i*37%500))) })
			time.Sleep(readTime / 2)
		}
		if requests.Wait(); h.reads.Load() > 3*blocks/2 {
			t.Errorf("%d requests have read %d blocks of %d", streams, h.reads.Load(), blocks)
		}
	})
}

func TestRequestsThatEndTogetherTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewScanner(new(history))
		ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
		defer cancel()
		var used, refused atomic.Int64
		var requests sync.WaitGroup
		for range 8 {
			r := Request{SinceMs: 1000, UntilMs: 2000, StepMs: 1000, Current: counter.Reading{Group: ids()[0], Revision: 1}}
			requests.Go(func() {
				err := s.Timeline(ctx, r, func(*counter.Timeline) { used.Add(1); time.Sleep(time.Second) })
				if errors.Is(err, counter.Overloaded) {
					refused.Add(1)
				}
			})
		}
		if requests.Wait(); used.Load() != 5 || refused.Load() != 3 {
			t.Errorf("%d timelines were used and %d refused, want 5 and 3", used.Load(), refused.Load())
		}
	})
}

func TestLaterRequestsStarveNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sweep = 20 * time.Second
		s := NewScanner(&history{slowdown: sweep/blocks - readTime})
		var requests sync.WaitGroup
		for range 10 {
			requests.Go(func() {
				began := time.Now()
				if must(t, ask(t.Context(), s, 0, 1)); time.Since(began) > 2*sweep {
					t.Errorf("a request has taken %v", time.Since(began))
				}
			})
			time.Sleep(5 * time.Second)
		}
		requests.Wait()
	})
}

func TestAScanHurriesForAnOldRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := pace{published: func() uint64 { return uint64(time.Now().UnixNano()) }}, time.Now()
		p.charge(time.Second, hurryAfter)
		if p.pause(t.Context()); time.Since(began) != time.Second-pauseMin {
			t.Errorf("the pause has taken %v", time.Since(began))
		}
	})
}

func TestAShortRangeOvertakesALongOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := NewScanner(new(history)), time.Now()
		var long sync.WaitGroup
		long.Go(func() { must(t, ask(t.Context(), s, 0, 1)) })
		synctest.Wait()
		if must(t, ask(t.Context(), s, 0, blocks-9)); time.Since(began) > 11*shortestEvery*readTime {
			t.Errorf("10 blocks have taken %v", time.Since(began))
		}
		long.Wait()
	})
}

func TestAScanYieldsOnlyToWrites(t *testing.T) {
	for writes, want := range map[bool]time.Duration{false: blocks * readTime, true: 4 * blocks * readTime} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			must(t, ask(t.Context(), NewScanner(&history{writes: writes}), 0, 1))
			if took := time.Since(began); took < want*99/100 || took > want {
				t.Errorf("with writes %t, the scan has taken %v, want %v", writes, took, want)
			}
		})
	}
}

func TestTimelinesUseAQuarterOfTheTime(t *testing.T) {
	const requests, reads = 20, 100
	costs := []time.Duration{0, 100 * time.Microsecond, 7 * time.Millisecond, 30 * time.Millisecond}
	for _, slowdown := range costs {
		for _, response := range costs {
			synctest.Test(t, func(t *testing.T) {
				h := &history{writes: true, slowdown: slowdown}
				s, began := NewScanner(h), time.Now()
				var all sync.WaitGroup
				for range requests {
					r := Request{SinceMs: 1000, UntilMs: blocks * 1000, StepMs: 60_000, Current: counter.Reading{Group: ids()[0], Revision: reads}}
					all.Go(func() { must(t, s.Timeline(t.Context(), r, func(*counter.Timeline) { time.Sleep(response) })) })
				}
				all.Wait()
				work := time.Duration(h.reads.Load())*(readTime+slowdown) + (requests-1)*response // no request waits for the last pause
				if share := float64(work) / float64(time.Since(began)-response); share < 0.24 || share > 0.26 {
					t.Errorf("with reads of %v and responses of %v, timelines use %.0f%% of the time", readTime+slowdown, response, 100*share)
				}
			})
		}
	}
}

func TestAStallOfTheDiskCausesOnlyAShortPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stall = 10 * time.Second
		began := time.Now()
		must(t, ask(t.Context(), NewScanner(&history{writes: true, slowdown: stall}), 0, blocks))
		if took := time.Since(began); took > stall+readTime+pauseFactor*workMax {
			t.Errorf("one read has taken %v", took)
		}
	})
}

func TestAGapFailsOnlyTheRequestsThatNeedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewScanner(&history{fault: func(position uint64) error {
			if position == 499 {
				return counter.Errorf(counter.PositionTooOld, "a gap")
			}
			return nil
		}})
		var later sync.WaitGroup
		later.Go(func() { must(t, ask(t.Context(), s, 0, 501)) })
		refusal, _ := errors.AsType[*counter.Error](ask(t.Context(), s, 0, 490))
		if refusal == nil || refusal.Code != counter.PositionTooOld || refusal.EarliestMs != 501_000 {
			t.Errorf("got %+v", refusal)
		}
		later.Wait()
	})
}

func TestAPanicFailsOnlyTheScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewScanner(&history{fault: func(position uint64) error {
			if position == 0 {
				panic("a bug")
			}
			return nil
		}})
		if err := ask(t.Context(), s, 0, 1); err == nil || !strings.Contains(err.Error(), "a bug") {
			t.Errorf("got %v", err)
		}
		must(t, ask(t.Context(), s, 0, 900))
	})
}

func TestRequestsAreLimitedWhileTheDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		h := &history{fault: func(uint64) error { <-hang; return nil }}
		s := NewScanner(h)
		ctx, cancel := context.WithTimeout(t.Context(), counter.TimelineTimeout)
		defer cancel()
		fails := func(want string) {
			if err := ask(ctx, s, 0, 1); !errors.Is(err, counter.Overloaded) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		var requests sync.WaitGroup
		for range RequestsMax {
			requests.Go(func() { fails("in time") })
		}
		synctest.Wait()
		fails("already computing 1000 timelines")
		requests.Wait()
		if kept := len(s.arrived); kept > 0 {
			t.Errorf("%d requests have ended, and are still in memory", kept)
		}
		close(hang)
		if time.Sleep(time.Second); h.reads.Load() != 1 {
			t.Errorf("%d reads were made for requests that have ended", h.reads.Load()-1)
		}
		must(t, ask(t.Context(), s, 0, 900))
	})
}
