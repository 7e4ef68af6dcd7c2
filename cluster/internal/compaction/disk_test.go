package compaction

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
	"tally/counter"
)

const reserve = 100 << 20

// newDisk returns the disk of n1.
func newDisk(free *uint64) *DiskSpace {
	measure := func() (uint64, error) { return *free, nil }
	return &DiskSpace{NodeID: "n1", ReserveBytes: reserve, Measure: measure, Logger: hclog.NewNullLogger()}
}

// viewOf returns the view of the leader n1. The other voters are n2, n3 and so on. Each has "room",
// is "full", is "down", or is "hidden": it runs, but does not answer n1.
func viewOf(others string) status.View {
	view := status.View{Leader: "n1", Voters: []string{"n1"}, Answers: map[string]message.NodeInfo{}}
	for i, state := range strings.Fields(others) {
		id := "n" + string(rune('2'+i))
		view.Voters = append(view.Voters, id)
		if state != "down" {
			view.Running = append(view.Running, id)
		}
		if state == "room" || state == "full" {
			view.Answers[id] = message.NodeInfo{DiskFull: state == "full"}
		}
	}
	return view
}

func TestLeaderRefusesForFullDisks(t *testing.T) {
	for _, test := range []struct {
		free    uint64
		others  string
		refuses bool
	}{
		{reserve, "room room", false},
		{reserve, "down down", false},
		{reserve, "full room", false},
		{reserve, "full full", true},
		{reserve, "full down", true},
		{reserve, "full room room room", false},
		{reserve, "full hidden hidden room", true},
		{reserve, "full down down room", true},
		{reserve - 1, "", true},
		{reserve - 1, "room room", true},
	} {
		disk := newDisk(&test.free)
		disk.check()
		disk.Observe(viewOf(test.others))
		refusal := disk.Refuse()
		if (refusal != nil) != test.refuses {
			t.Errorf("%+v: refusal %v", test, refusal)
		}
		if refusal != nil && refusal.Code != counter.DiskFull || disk.Readiness(true).OK == test.refuses {
			t.Errorf("%+v: refusal %v, readiness %+v", test, refusal, disk.Readiness(true))
		}
	}
}

func TestDiskStaysFullUntilRoomIsMeasured(t *testing.T) {
	free := uint64(0)
	disk := newDisk(&free)
	measure := disk.Measure
	disk.check()
	free, disk.Measure = reserve, func() (uint64, error) { return reserve, errors.New("no answer") }
	if disk.check(); !disk.Full() {
		t.Error("a failed measurement counts as room")
	}
	disk.Measure = measure
	if disk.check(); disk.Full() || disk.Refuse() != nil {
		t.Error("a disk with room is still full")
	}
}

func TestFollowerReportsTheDiskOfTheLeader(t *testing.T) {
	disk := newDisk(new(uint64))
	disk.check() // its own full disk does not matter
	for _, step := range []struct {
		name    string
		answers map[string]message.NodeInfo
		ready   bool
	}{
		{"no answer yet", nil, true},
		{"the leader refuses", map[string]message.NodeInfo{"n2": {RefusesWrites: "n2 is full"}}, false},
		{"the leader does not answer", map[string]message.NodeInfo{"n3": {}}, false},
		{"the leader accepts", map[string]message.NodeInfo{"n2": {}}, true},
	} {
		disk.Observe(status.View{Leader: "n2", Voters: []string{"n1", "n2", "n3"}, Answers: step.answers})
		if check := disk.Readiness(false); check.OK != step.ready || !check.OK && check.Detail != "n2 is full" {
			t.Errorf("%s: %+v", step.name, check)
		}
	}
}
