package live_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/events/live"
	"tally/internal/overload/admission"
	"tally/internal/state/query"
	"tally/internal/testkit/metrictest"
)

// A room is a backend, and the sink of all of its viewers. Reads and messages take a millisecond each.
type room struct {
	changeLog
	reads, messages atomic.Int64
}

func (r *room) Query(ctx context.Context, caller counter.Caller, parts []query.Part, stale bool) (query.Reply, error) {
	r.reads.Add(1)
	time.Sleep(time.Millisecond)
	return r.changeLog.Query(ctx, caller, parts, stale)
}

func (r *room) Wake() time.Duration {
	r.messages.Add(1)
	time.Sleep(time.Millisecond)
	return 0
}

func (r *room) Tick() {}

func TestPersonalPartsAreReadOnlyToBeSent(t *testing.T) {
	for viewers, isLate := range map[int64]bool{100: false, 2000: true} {
		synctest.Test(t, func(t *testing.T) {
			r, registry := new(room), prometheus.NewRegistry()
			r.engine = live.Open(live.Config{
				SharesMax: int(viewers), CPUs: 1, Refusal: func() error { return nil }, Published: r.revision, Registerer: registry,
			})
			defer r.engine.Close()
			format := live.Format{Encode: func(*query.Part, *query.Result) []byte { return nil }}
			for user := range viewers {
				viewer, err := r.engine.Join(r, admission.Users, format, []query.Part{{Kind: query.Counters, Group: "g", User: fmt.Sprint(user)}})
				if err != nil {
					t.Fatal(err)
				}
				viewer.Start(r, 0)
			}
			for r.messages.Load() < 4*viewers {
				r.change("g")
				time.Sleep(live.Interval)
			}
			if reads, messages := r.reads.Load(), r.messages.Load(); reads > messages+viewers {
				t.Errorf("%d viewers: %d reads for %d messages", viewers, reads, messages)
			}
			if at := metrictest.Value(t, registry, "tally_live_last_late_time_seconds"); (at > 0) != isLate {
				t.Errorf("%d viewers were last late at %v", viewers, at)
			}
		})
	}
}
