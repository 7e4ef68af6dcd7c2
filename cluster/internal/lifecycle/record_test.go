package lifecycle_test

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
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
		// The node is the only member of a restored cluster. Its --join names a cluster with a higher index.
		now := time.Unix(1_800_000_000, 0)
		f := lifecycle.Facts{
			ID: "n1", PeerAddr: "n1:1", Join: []string{"n2:1"},
			ClusterID: "own", LastIndex: 1 << 50, Known: []string{"n1"}, Servers: []raft.Server{{ID: "n1", Address: c.address}},
			Started: now, Now: now,
		}
		state := lifecycle.State{Record: lifecycle.FirstRecord(f, c.earlier)}
		claim := peer.Claim{Index: 1 << 51}
		f.Hellos = []lifecycle.Answer{{Address: "n2:1", Hello: peer.Hello{NodeID: "n2", ClusterID: "other", Claim: claim}}}
		state, action := lifecycle.Decide(state, f)
		if exits := action.Kind == lifecycle.Exit; exits != (c.phase == 0) || !exits && state.Phase != c.phase {
			t.Errorf("%s: the action is %+v in the state %+v", name, action, state)
		}
	}
}

// Two clusters that replace the same one never both continue, unless 0.25.0 has made both.
func TestExactlyOneOfTwoReplacementsStops(t *testing.T) {
	for _, c := range []struct {
		a, b  peer.Claim
		stops string
	}{
		{peer.Claim{Index: 1, Exact: true}, peer.Claim{Index: 2, Exact: true}, "a"},
		{peer.Claim{Index: 2, Exact: true}, peer.Claim{Index: 2, Exact: true}, "a"},
		{peer.Claim{Index: 2}, peer.Claim{Index: 1, Exact: true}, "b"},
		{peer.Claim{Index: 1}, peer.Claim{Index: 2, Exact: true, Idle: true}, "a"},
		{peer.Claim{Index: 1}, peer.Claim{Index: 2}, ""},
	} {
		stops := ""
		c.a.Replaces, c.b.Replaces = "p", "o,p"
		hellos := []peer.Hello{{ClusterID: "a", Claim: c.a}, {ClusterID: "b", Claim: c.b}}
		for i, own := range hellos {
			f := lifecycle.Facts{ID: "n1", ClusterID: own.ClusterID, LastIndex: own.Claim.Index, Servers: []raft.Server{{ID: "n1", Address: "n1:1"}}}
			f.Hellos = []lifecycle.Answer{{Hello: hellos[1-i]}}
			if state, _ := lifecycle.Decide(lifecycle.State{Record: lifecycle.Record{Replaces: []string{"p"}, Exact: own.Claim.Exact}}, f); state.Refuses() {
				stops += own.ClusterID
			}
		}
		if stops != c.stops {
			t.Errorf("of %+v and %+v, %q stops", c.a, c.b, stops)
		}
	}
}
