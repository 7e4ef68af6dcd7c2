//go:build linux

package nemesis

import (
	"testing"

	"tally/counter"
)

// TestSettled: a change of the members is final when the leader that shows it has committed it.
func TestSettled(t *testing.T) {
	const leads, follows = true, false
	view := func(node string, leader bool, term, last, commit uint64) counter.Cluster {
		v := counter.Cluster{Node: node, Term: term, Members: []counter.Member{{ID: node, LastIndex: last, CommitIndex: commit}}}
		if leader {
			v.Leader = &counter.Leader{ID: node}
		}
		return v
	}
	type step struct {
		view  counter.Cluster
		shown bool
	}
	for _, test := range []struct {
		name  string
		steps []step
		want  bool // after the last step; false before
	}{
		// The change may have been appended while the first view was created.
		{"shown once", []step{{view("n1", leads, 1, 9, 9), true}}, false},
		{"everything is committed", []step{{view("n1", leads, 1, 9, 9), true}, {view("n1", leads, 1, 9, 9), true}}, true},
		{"not committed", []step{{view("n1", leads, 1, 9, 8), true}, {view("n1", leads, 1, 9, 8), true}, {view("n1", leads, 1, 12, 8), true}}, false},
		{"committed later", []step{{view("n1", leads, 1, 9, 8), true}, {view("n1", leads, 1, 10, 8), true}, {view("n1", leads, 1, 14, 10), true}}, true},
		{"another leader", []step{{view("n1", leads, 1, 9, 8), true}, {view("n2", leads, 2, 9, 9), true}}, false},
		{"another term", []step{{view("n1", leads, 1, 9, 8), true}, {view("n1", leads, 3, 9, 9), true}}, false},
		{"gone again", []step{{view("n1", leads, 1, 9, 8), true}, {view("n1", leads, 1, 9, 9), false}, {view("n1", leads, 1, 9, 9), true}}, false},
		{"shown by a follower", []step{{view("n1", follows, 1, 9, 9), true}, {view("n1", follows, 1, 9, 9), true}}, false},
	} {
		var s settling
		for at, step := range test.steps {
			if got, want := s.settled(step.view, step.shown), test.want && at == len(test.steps)-1; got != want {
				t.Errorf("%s: view %d: settled %v, want %v", test.name, at+1, got, want)
			}
		}
	}
}
