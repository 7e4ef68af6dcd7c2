package lifecycle_test

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/fsm"
	"tally/internal/replication/peer"
)

func TestFirstDecisionAfterAnUpgrade(t *testing.T) {
	for name, c := range map[string]struct {
		address raft.ServerAddress // in its Raft configuration
		earlier lifecycle.Record
		phase   lifecycle.Phase // or 0 if it exits
	}{
		"it has never served":          {"n1", lifecycle.Record{}, lifecycle.Stopped},
		"it was about to serve":        {"n1", lifecycle.Record{Served: true}, lifecycle.Member},
		"it has served":                {"n1:1", lifecycle.Record{}, lifecycle.Member},
		"it knew of the other cluster": {"n1:1", lifecycle.Record{Foreign: []string{"n2:1"}}, 0},
	} {
		// The node is the only member of a restored cluster. Its --join names a cluster that makes a claim of 0.24.0.
		now := time.Unix(1_800_000_000, 0)
		f := lifecycle.Facts{
			ID: "n1", PeerAddr: "n1:1", Join: []string{"n2:1"},
			ClusterID: "own", LastIndex: 1 << 50, Known: []string{"n1"}, Servers: []raft.Server{{ID: "n1", Address: c.address}},
			Started: now, Now: now,
		}
		state := lifecycle.State{Record: lifecycle.FirstRecord(f, c.earlier)}
		claim := peer.Claim{Index: 1 << 51, Target: fsm.ClusterTag("own"), Evidence: peer.EvidenceProven}
		f.Hellos = []lifecycle.Answer{{Address: "n2:1", Hello: peer.Hello{NodeID: "n2", ClusterID: "other", Claim: claim}}}
		state, action := lifecycle.Decide(state, f)
		if exits := action.Kind == lifecycle.Exit; exits != (c.phase == 0) || !exits && state.Phase != c.phase || state.Claim("other").Evidence != 0 {
			t.Errorf("%s: the action is %+v in the state %+v", name, action, state)
		}
	}
}
