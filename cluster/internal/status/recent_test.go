package status

import (
	"reflect"
	"testing"
	"time"

	"tally/cluster/internal/message"
)

func TestRestartsAreMergedAndForgotten(t *testing.T) {
	var r Recent
	r.Add("n1", time.UnixMilli(20))
	view := View{
		Self: message.NodeInfo{Members: []string{"n1", "n2", "n3"}},
		Answers: map[string]message.NodeInfo{
			"n2": {Restarts: map[string][]int64{"n1": {5}, "n2": {1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}}},
			"n3": {Restarts: map[string][]int64{"n1": {5, 20}, "n3": {1 << 62}, "removed": {7}}},
		},
	}
	for _, step := range []struct {
		nowMs int64
		want  map[string][]int64
	}{
		{20, map[string][]int64{"n1": {5, 20}, "n2": {2, 3, 4, 5, 6, 7, 8, 9, 10, 11}}},
		{20 + recentWindow.Milliseconds(), map[string][]int64{"n1": {20}}},
		{21 + recentWindow.Milliseconds(), map[string][]int64{}},
	} {
		view.Self.ClockMs = step.nowMs
		r.merge(view, restartsOf)
		if got := r.Times(); !reflect.DeepEqual(got, step.want) {
			t.Errorf("at %d: got %v, want %v", step.nowMs, got, step.want)
		}
	}
}
