package status

import (
	"testing"
	"testing/synctest"
	"time"

	"tally/cluster/internal/message"
)

func TestStepDownsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s StepDowns
		s.Observe(2, true)
		s.Observe(2, true)
		s.Observe(3, true) // elected again between two observations
		time.Sleep(recentWindow)
		if got := s.Count(); got != 1 {
			t.Errorf("%d step-downs, want 1", got)
		}
		time.Sleep(time.Second)
		if got := s.Count(); got != 0 {
			t.Errorf("%d old step-downs", got)
		}
	})
}

func TestOnlyALastingLagCounts(t *testing.T) {
	var lag Lag
	committed := uint64(100) // grows by 10 in each round
	for _, step := range []struct {
		rounds, behind uint64
		want           bool
	}{{40, 10, false}, {9, 11, false}, {1, 11, true}, {22, 0, true}, {1, 0, false}} {
		for range step.rounds {
			committed += 10
			lag.Observe(View{
				Self:    message.NodeInfo{CommitIndex: committed - step.behind},
				Answers: map[string]message.NodeInfo{"n1": {CommitIndex: committed}},
			})
		}
		if lag.Lasts() != step.want {
			t.Errorf("after %+v: %v", step, lag.Lasts())
		}
	}
}
