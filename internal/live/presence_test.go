package live

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/promauto"

	"tally/counter"
)

// distantLeader takes two round trips of 70 ms for a change.
type distantLeader struct{ Backend }

func (distantLeader) Propose(_ context.Context, m *counter.Mutation) (counter.Result, error) {
	time.Sleep(140 * time.Millisecond)
	return counter.Result{Outcomes: make([]counter.Outcome, len(m.Operations))}, nil
}

func TestPresencesShareRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var engine Engine
		engine.presence.init(promauto.With(nil))
		for viewer := range 9000 {
			o := counter.Operation{Group: "room", Contributor: strconv.Itoa(viewer), Counters: []counter.Counter{{Key: "viewers"}}}
			if _, err := engine.Present(distantLeader{}, counter.Caller{}, &o, nil); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		engine.presence.setFresh(t.Context())
		if took, want := time.Since(began), 700*time.Millisecond; took != want {
			t.Errorf("counting the viewers took %v, want %v", took, want)
		}
	})
}
