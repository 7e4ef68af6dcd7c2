package view

import (
	"math"
	"slices"
	"strings"
)

// sparklineColumnsMax lets a chart and a few numbers fit a terminal.
const sparklineColumnsMax = 30

// Sparkline draws a chart in one line. It begins with so many unknown values, which are blank. If
// several values share a column, it shows the highest. The scale begins at 0, or below for negative values.
func Sparkline(unknown int, values []int64) string {
	if len(values) == 0 {
		return ""
	}
	bars := []rune("▁▂▃▄▅▆▇█")
	low, high := float64(min(0, slices.Min(values))), float64(max(0, slices.Max(values)))
	total := unknown + len(values)
	columns := min(total, sparklineColumnsMax)
	var chart strings.Builder
	for column := range columns {
		from, to := column*total/columns-unknown, (column+1)*total/columns-unknown
		if to <= 0 {
			chart.WriteByte(' ')
			continue
		}
		share := (float64(slices.Max(values[max(0, from):to])) - low) / max(high-low, 1)
		chart.WriteRune(bars[int(math.Round(share*float64(len(bars)-1)))])
	}
	return chart.String()
}
