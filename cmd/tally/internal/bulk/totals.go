package bulk

import (
	"math"
	"slices"

	"tally/internal/encoding/hint"
)

// Reports often have rows with totals, which would count everything twice. Neither their words nor their
// place can tell them from other rows, so the import refuses every row that could be a total.

// totalSumsMax is how many sums the search for totals may try in one file. A counter with n rows has up to
// n²/2 of them, so that is enough for any counter with 10,000 rows.
const totalSumsMax = 50_000_000

const totalAdvice = "leave out all totals and subtotals with --skip 'COLUMN=TEXT', or pass --no-totals if the file has none"

// checkTotals adds a problem for each row of a counter that equals the sum of two or more adjacent rows. The
// row itself can be anywhere, also between those rows, because sorting a sheet moves its totals. If the
// counter has users, its row without one is no part of the sum.
func (t *Table) checkTotals(rows []Row, hasUsers bool) {
	if hasUsers {
		rows = slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return r.User == "" })
	}
	suspects, lowest, highest := map[int64][]int{}, 0.0, 0.0
	for i, row := range rows {
		if row.Value != 0 { // a total of 0 doubles nothing
			suspects[row.Value] = append(suspects[row.Value], i)
		}
		lowest, highest = min(lowest, float64(row.Value)), max(highest, float64(row.Value))
	}
	limit := 2 * (highest - lowest) // beyond which a sum that only grows can match no row
	if lowest < 0 && highest > 0 {
		limit = math.Inf(1)
	}
	for first := 0; first < len(rows) && len(suspects) > 0 && !t.problems.unchecked; first++ {
		for last, sum := first+1, rows[first].Value; last < len(rows) && math.Abs(float64(sum)) <= limit; last++ {
			sum += rows[last].Value
			report := func(value int64, at int) {
				t.addTotal(&rows[suspects[value][at]], &rows[first], &rows[last])
				delete(suspects, value)
			}
			if equal := suspects[sum]; equal != nil && equal[0] < first {
				report(sum, 0)
			} else if equal != nil && equal[len(equal)-1] > last {
				report(sum, len(equal)-1)
			}
			if half := suspects[sum/2]; half != nil && sum%2 == 0 { // a total between its rows
				if at, _ := slices.BinarySearch(half, first+1); at < len(half) && half[at] < last {
					report(sum/2, at)
				}
			}
			t.totalSums++
		}
		if t.totalSums > totalSumsMax {
			t.problems.addf(&rows[first], "the file has too many rows for one counter to be searched for totals; %s", totalAdvice)
		}
		t.problems.unchecked = t.totalSums > totalSumsMax || t.problems.count >= ProblemsShownMax
	}
}

// addTotal adds the problem of a row that equals the sum of its counter's other rows from first to last.
func (t *Table) addTotal(row, first, last *Row) {
	t.problems.addf(row, "%s may be a total, because its %d is the sum of its counter's other rows from %s to %s; %s",
		hint.Shorten(plainSpaces(row.source)), row.Value, first.place(), last.place(), totalAdvice)
}
