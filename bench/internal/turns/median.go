package turns

import (
	"fmt"
	"slices"
	"time"
)

// Median returns the middle value, or the larger of the two in the middle.
func Median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// Spread returns two cells of a table: the median and the range.
func Spread(decimals int, values []float64) string {
	return fmt.Sprintf("%.*f\t%.*f to %.*f", decimals, Median(values), decimals, slices.Min(values), decimals, slices.Max(values))
}

// Ratios divides each value by that of the reference in the same round.
func Ratios(values, reference []float64) (quotients []float64) {
	for round, value := range values {
		quotients = append(quotients, value/reference[round])
	}
	return quotients
}

// Milliseconds converts d without rounding.
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
