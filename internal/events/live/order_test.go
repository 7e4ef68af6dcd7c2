package live_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/events/live"
	"tally/internal/overload/admission"
	"tally/internal/state/query"
)

// changeLog is a backend whose only state is the name of the group or ranking that each revision changed.
type changeLog struct {
	live.Backend
	engine *live.Engine

	mu      sync.Mutex
	changed []string
}

const ranking = "ranking"

func openLog(t *testing.T) *changeLog {
	l := &changeLog{changed: []string{""}}
	l.engine = live.Open(live.Config{SharesMax: 1000, Refusal: func() error { return nil }, Published: l.revision})
	t.Cleanup(l.engine.Close)
	return l
}

func (l *changeLog) revision() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(len(l.changed))
}

// lastChange returns the last revision that changed a name, up to a revision.
func (l *changeLog) lastChange(name string, upTo uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	for upTo > 0 && l.changed[upTo-1] != name {
		upTo--
	}
	return upTo
}

func (l *changeLog) change(name string) {
	l.mu.Lock()
	l.changed = append(l.changed, name)
	l.mu.Unlock()
	l.engine.Publish([]counter.Event{{Group: name, Key: "n"}})
}

func (l *changeLog) Query(context.Context, counter.Caller, []query.Part, bool) (query.Reply, error) {
	return query.Reply{Revision: l.revision(), Results: make([]query.Result, 1)}, nil
}

func (l *changeLog) RankingStamps() query.Stamps {
	return query.Stamps{ranking: l.lastChange(ranking, l.revision())}
}

// A screen is a viewer that checks the order of what it shows.
type screen struct {
	t      *testing.T
	log    *changeLog
	viewer *live.Viewer
	names  []string
	joined uint64
	wakes  atomic.Int64
}

func (l *changeLog) show(t *testing.T, resumed bool, names ...string) *screen {
	parts := make([]query.Part, len(names))
	for i, name := range names {
		parts[i] = query.Part{Kind: query.Counters, Group: name}
		if name == ranking {
			parts[i] = query.Part{Kind: query.Ranking, Ranking: name}
		}
	}
	viewer, err := l.engine.Join(l, admission.Users, live.Format{Encode: func(*query.Part, *query.Result) []byte { return nil }}, parts)
	if err != nil {
		t.Fatal(err)
	}
	s := &screen{t: t, log: l, viewer: viewer, names: names, joined: l.revision()}
	floor := uint64(0)
	if resumed {
		floor = s.joined
	}
	viewer.Start(s, floor)
	return s
}

// revisions returns the revision at which each part is shown.
func (s *screen) revisions() (shown []uint64) {
	for _, value := range s.viewer.AppendValues(nil) {
		revision := s.joined
		if value != nil {
			revision = max(revision, value.Revision)
		}
		shown = append(shown, revision)
	}
	return shown
}

func (s *screen) wantChangesUpTo(revision uint64) {
	for i, shown := range s.revisions() {
		if last := s.log.lastChange(s.names[i], revision); shown < last {
			s.t.Errorf("%v: at revision %d, %s lacks revision %d", s.names, revision, s.names[i], last)
		}
	}
}

func (s *screen) Wake() time.Duration {
	s.wakes.Add(1)
	for i, shown := range s.revisions() {
		s.wantChangesUpTo(s.log.lastChange(s.names[i], shown))
	}
	return 0
}

func (s *screen) Tick() {}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestNoPartOvertakesAnother(t *testing.T) {
	names := []string{"a", ranking, "b", "c", "d", "e", "f"}
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, random := openLog(t), rand.New(rand.NewPCG(seed, 0))
				anyName := func() string { return names[random.IntN(len(names))] }
				var screens []*screen
				for step := range 300 {
					if step%40 == 0 {
						screens = append(screens, l.show(t, random.IntN(2) == 0, anyName(), anyName()))
						synctest.Wait()
					}
					l.change(names[random.IntN(1+random.IntN(len(names)))]) // the first ones are busy
					pass(time.Duration(random.IntN(2)*random.IntN(60)) * time.Millisecond)
				}
				pass(2*live.Interval + 5*time.Millisecond)
				for _, s := range screens {
					s.wantChangesUpTo(l.revision())
				}
			})
		})
	}
}

func TestQuietChangeArrivesAtOnceAndWakesOnlyItsViewers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t)
		audience, host := l.show(t, false, "score"), l.show(t, false, "round", "score")
		l.change("score")
		pass(5 * time.Millisecond)
		before := audience.wakes.Load()
		l.change("score")
		l.change("round")
		pass(5 * time.Millisecond)
		host.wantChangesUpTo(l.revision())
		if audience.wakes.Load() != before {
			t.Error("the audience was woken before the beat")
		}
	})
}
