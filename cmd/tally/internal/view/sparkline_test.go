package view

import (
	"math"
	"strings"
	"testing"
)

func TestSparkline(t *testing.T) {
	spike := make([]int64, 1500)
	spike[1499] = 1
	for _, c := range []struct {
		unknown int
		values  []int64
		want    string
	}{
		{3, nil, ""},
		{0, []int64{0, 0}, "▁▁"},
		{2, []int64{0, 3, 7}, "  ▁▄█"},
		{0, []int64{math.MinInt64, math.MaxInt64}, "▁█"},
		{0, spike, strings.Repeat("▁", sparklineColumnsMax-1) + "█"},
		{1499, []int64{5}, strings.Repeat(" ", sparklineColumnsMax-1) + "█"},
	} {
		if got := Sparkline(c.unknown, c.values); got != c.want {
			t.Errorf("%d unknown and %d known values: got %q, want %q", c.unknown, len(c.values), got, c.want)
		}
	}
}
