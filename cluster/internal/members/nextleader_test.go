package members

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
)

// viewOf returns the view of the leader n1. voters has a word for each of n1, n2 and so on, with
// its traits. cuts lists the broken links, such as "n1-n3".
func viewOf(voters, cuts string) status.View {
	view := status.View{Leader: "n1", Answers: map[string]message.NodeInfo{}, EarlierCommit: 7}
	traits := map[string][]string{}
	for i, word := range strings.Fields(voters) {
		id := fmt.Sprint("n", i+1)
		view.Voters, traits[id] = append(view.Voters, id), strings.Split(word, ",")
		if word != "down" {
			view.Running = append(view.Running, id)
		}
	}
	for _, id := range view.Running {
		is := func(trait string) bool { return slices.Contains(traits[id], trait) }
		info := message.NodeInfo{ID: id, DiskFull: is("full"), AppliedIndex: 7}
		if !is("starting") {
			info.Serving, info.Disk.Slow = !is("draining"), is("slow")
			info.Linked = slices.DeleteFunc(slices.Clone(view.Running), func(other string) bool {
				return other == id || strings.Contains(cuts, min(id, other)+"-"+max(id, other))
			})
		}
		if is("preferred") {
			info.LeaderPriority = 1
		}
		if is("behind") {
			info.AppliedIndex = 6
		}
		if is("full") || is("refusing") {
			info.RefusesWrites = "no space"
		}
		if is("following") {
			view.Following = append(view.Following, id)
		}
		if id == "n1" {
			view.Self = info
		} else if slices.Contains(view.Self.Linked, id) {
			view.Answers[id] = info
		}
	}
	return view
}

func TestRank(t *testing.T) {
	for _, test := range []struct{ voters, cuts, want string }{
		{"ok ok ok", "", "n2 n3"},
		{"ok ok preferred", "", "n3 n2"},
		{"ok full ok", "", "n3 n2"},
		{"ok full,preferred slow", "", "n3 n2"},
		{"ok slow,preferred ok", "", "n3 n2"},
		{"ok draining,preferred ok", "", "n3 n2"},
		{"ok down full", "", "n3 n2"},
		{"ok starting ok", "", "n3 n2"},
		{"ok slow starting", "", "n2 n3"},
		{"ok full draining slow ok", "", "n5 n4 n3 n2"},
		{"ok ok ok ok ok", "n2-n3", "n4 n5 n2 n3"},
		{"ok preferred ok ok ok", "n2-n3 n2-n4 n2-n5", "n3 n4 n5 n2"},
	} {
		view := viewOf(test.voters, test.cuts)
		if got := strings.Join(rank(view, view.Voters[1:]), " "); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestSuspectVoterRanksLastAmongEquals(t *testing.T) {
	view := viewOf("ok ok ok", "")
	view.Self.Handovers = map[string][]int64{"n2": {1}}
	if got := rank(view, view.Voters[1:]); got[0] != "n3" {
		t.Errorf("got %v", got)
	}
}

func TestReasonToGo(t *testing.T) {
	var stay reason
	for _, test := range []struct {
		voters, cuts string
		want         reason // to hand over to n2
	}{
		{"ok ok ok", "", stay},
		{"ok ok down", "", stay},
		{"ok ok full", "", stay},

		{"full ok ok", "", noSpace},
		{"full starting starting", "", stay}, // until they report their links, a second later,
		{"full,preferred slow ok", "", noSpace},
		{"full ok ok", "n1-n3", noSpace},
		{"full ok down", "", stay},
		{"full starting down", "", stay},
		{"full ok full", "", stay},
		{"full full ok ok ok", "", stay},
		{"refusing ok full ok ok", "n1-n4 n1-n5", noSpace},
		{"refusing ok full down down", "", stay},

		{"preferred ok ok ok ok", "n1-n3 n1-n4 n1-n5", unreachable},
		{"ok ok down down down", "", stay},

		{"slow ok ok", "", slowDisk},
		{"slow,preferred ok ok", "", slowDisk},
		{"slow ok slow ok ok", "", slowDisk},
		{"slow slow ok ok ok", "", stay},
		{"slow behind ok", "", stay},
		{"slow draining ok", "", stay},
		{"slow starting starting", "", stay},
		{"slow ok ok", "n2-n3", stay},

		{"ok ok ok", "n1-n3", brokenLink},
		{"ok ok starting", "n1-n3", brokenLink},
		{"ok ok ok ok down", "n1-n3", brokenLink},
		{"ok ok ok ok ok", "n1-n3 n2-n4", stay},
		{"ok ok following", "n1-n3", stay},
		{"preferred ok ok", "n1-n3", stay},
		{"ok slow ok", "n1-n3", stay},
		{"ok starting ok", "n1-n3", stay},
		{"ok ok ok", "n2-n3", stay},

		{"ok preferred ok", "", higherPriority},
		{"ok preferred,slow ok", "", stay},
		{"ok preferred,full ok", "", stay},
		{"ok preferred ok", "n2-n3", stay},
	} {
		if got := reasonToGo(viewOf(test.voters, test.cuts), "n2"); got != test.want {
			t.Errorf("%q, cut at %q: got %q, want %q", test.voters, test.cuts, got.text, test.want.text)
		}
	}
}
