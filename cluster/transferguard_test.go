package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestTransferGuard(t *testing.T) {
	transferring, fine := raft.ErrLeadershipTransferInProgress, error(nil)
	type answer struct {
		at  time.Duration
		err error
		// begins means that another transfer starts just before this answer.
		begins bool
	}
	// refusals returns one refusal for each second from first to last.
	refusals := func(first, last time.Duration) (answers []answer) {
		for at := first; at <= last; at += time.Second {
			answers = append(answers, answer{at, transferring, false})
		}
		return answers
	}
	for _, test := range []struct {
		name    string
		answers []answer
		want    bool // for the last answer
	}{
		{"no refusal", []answer{{0, fine, false}, {time.Hour, fine, false}}, false},
		{"one refusal", []answer{{0, transferring, false}}, false},
		{"a transfer that takes its time", refusals(0, 3*time.Second), false},
		{"a flag that stays", refusals(0, 4*time.Second), true},
		{"a pause during a transfer", []answer{{0, transferring, false}, {time.Hour, transferring, false}}, false},
		{"two transfers apart", append(refusals(0, 3*time.Second), answer{3 * time.Second, fine, false}, answer{4 * time.Second, transferring, false}), false},
		{"leadership lost in between", append(refusals(0, 3*time.Second), answer{3 * time.Second, raft.ErrNotLeader, false}, answer{4 * time.Second, transferring, false}), false},
		{"two transfers apart and nobody between", append(refusals(0, 3*time.Second), answer{time.Hour, transferring, true}), false},
		{"a flag that stays after the second", append([]answer{{0, transferring, false}, {time.Hour, transferring, true}}, refusals(time.Hour, time.Hour+4*time.Second)...), true},
	} {
		t.Run(test.name, func(t *testing.T) {
			guard := transferGuard{longest: 3 * time.Second}
			start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
			stuck := false
			for _, a := range test.answers {
				if a.begins {
					guard.begin(start.Add(a.at))
				}
				stuck = guard.stuck(a.err, start.Add(a.at))
			}
			if stuck != test.want {
				t.Errorf("stuck %v, want %v", stuck, test.want)
			}
		})
	}
}
