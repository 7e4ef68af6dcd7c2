package lifecycle_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/internal/replication/peer"
)

// restoredNode returns the facts of the only member of a restored cluster, whose --join names n2.
func restoredNode(address raft.ServerAddress) lifecycle.Facts {
	now := time.Unix(1_800_000_000, 0)
	return lifecycle.Facts{
		Intent:  lifecycle.Intent{ID: "n1", PeerAddr: "n1:1", Join: []string{"n2:1"}},
		Local:   lifecycle.Local{ClusterID: "new", LastIndex: 1 << 50, Known: []string{"n1"}, Servers: []raft.Server{{ID: "n1", Address: address}}},
		Started: now, Now: now,
	}
}

func TestDirectoriesWithoutARecordKeepTheirMeaning(t *testing.T) {
	old := lifecycle.Answer{Address: "n2:1", Hello: peer.Hello{NodeID: "n2", ClusterID: "old"}, Contact: lifecycle.Calls}
	for name, c := range map[string]struct {
		address       raft.ServerAddress
		restoredAlone bool
		phase         lifecycle.Phase
		evidence      peer.Evidence
	}{
		"still waiting":  {"n1", false, lifecycle.Waiting, 0},
		"serving":        {"n1:1", false, lifecycle.Member, peer.EvidenceNamed},
		"a test machine": {"n1:1", true, lifecycle.Misplaced, 0},
	} {
		f := restoredNode(c.address)
		f.Hellos, f.Calls = []lifecycle.Answer{{Address: old.Address, Hello: old.Hello}}, []lifecycle.Answer{old}
		state, _ := lifecycle.Decide(lifecycle.State{Record: lifecycle.FirstRecord(f, nil, nil, false, c.restoredAlone)}, f)
		f.Calls = nil
		state, _ = lifecycle.Decide(state, f)
		if claim := state.Claim(old); state.Phase != c.phase || claim.Evidence != c.evidence {
			t.Errorf("%s: the claim is %+v in the state %+v", name, claim, state)
		}
	}
}

func TestRecordIsBounded(t *testing.T) {
	f := restoredNode("n1")
	var former []string
	for i := range 100 {
		name := fmt.Sprint("old-", i)
		former = append(former, name)
		f.Calls = append(f.Calls, lifecycle.Answer{Address: name, Hello: peer.Hello{NodeID: name, ClusterID: "old"}, Contact: lifecycle.Calls})
	}
	state, _ := lifecycle.Decide(lifecycle.State{Record: lifecycle.FirstRecord(f, nil, former, false, false)}, f)
	if sizes := []int{len(state.Record.Heard), len(state.Record.Lineage.Proven)}; !slices.Equal(sizes, []int{16, 64}) {
		t.Errorf("the record has %v old nodes and clusters", sizes)
	}
}
