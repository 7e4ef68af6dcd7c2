package members

import (
	"testing"
	"time"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
)

// The leader n1 sees the same status of n2 in each round. n3 has just started.
func TestProbation(t *testing.T) {
	const (
		never    = time.Hour
		starting = `"role":"follower","appliedIndex":7`
		fit      = starting + `,"leaderPriority":1,"serving":true,"linked":["n1","n3"]`
	)
	for name, test := range map[string]struct {
		fields    string
		handovers int
		want      time.Duration
	}{
		"fit beside a starting node": {fit, 0, 5 * time.Second},
		"after two handovers":        {fit, 2, 20 * time.Second},
		"after many handovers":       {fit, 10, 320 * time.Second},
		"a starting node":            {starting, 0, never},
		"behind":                     {fit + `,"appliedIndex":6`, 0, never},
		"cut from the starting node": {fit + `,"linked":["n1"]`, 0, never},
		"cut from the leader":        {fit + `,"linked":["n3"]`, 0, never},
	} {
		view := status.View{
			Self: message.NodeInfo{
				ID: "n1", Linked: []string{"n2", "n3"},
				Handovers: map[string][]int64{"n2": make([]int64, test.handovers)},
			},
			Answers: map[string]message.NodeInfo{"n2": infoOf(t, "n2", test.fields), "n3": infoOf(t, "n3", starting)},
			Voters:  []string{"n1", "n2", "n3"},

			EarlierCommit: 7,
		}
		var p probations
		var waited time.Duration
		for waited < never && len(p.observe(view, time.Unix(0, 0).Add(waited))) == 0 {
			waited += time.Second
		}
		if waited != test.want {
			t.Errorf("%s: the leader waits for %v, want %v", name, waited, test.want)
		}
	}
}

func TestOutageIsNeverProlongedByMuch(t *testing.T) {
	for handovers, want := range map[int]time.Duration{0: 0, 1: 5 * time.Second, 10: 5 * time.Second} {
		if got := noSpace.probationAfter(handovers); got != want {
			t.Errorf("after %d handovers, the leader waits for %v, want %v", handovers, got, want)
		}
	}
}

func TestResignationExcusesOnlyEarlierHandovers(t *testing.T) {
	self := message.NodeInfo{
		Handovers:    map[string][]int64{"n2": {10, 20, 30, 40, 50}},
		Resignations: map[string][]int64{"n2": {15, 35}, "n3": {60}},
	}
	if got := suspectHandovers(self, "n2"); got != 2 {
		t.Errorf("%d handovers count, want 2", got)
	}
}

func infoOf(t *testing.T, id, fields string) message.NodeInfo {
	t.Helper()
	info, err := message.DecodeInfo([]byte(`{"id":"`+id+`",`+fields+`}`), id)
	if err != nil {
		t.Fatal(err)
	}
	return info
}
