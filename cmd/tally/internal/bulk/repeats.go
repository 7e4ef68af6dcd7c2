package bulk

import (
	"math"
	"slices"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// combine leaves one row for a counter, and one for each of its users. Further rows are added up or
// left out if the options say so, and are problems otherwise.
func (t *Table) combine(rows []Row) []Row {
	if len(rows) == 1 {
		return rows
	}
	keys, key := &t.options.Keys, rows[0].Key
	isSum, isChoice, keep := keys.isSum(key), keys.choiceOf(key) != nil, keys.keepOf(key)
	kept, seen := rows[:0], map[string]int{} // the index in kept of each user's row, or -1
	for _, row := range rows {
		seen[row.User] = -1
	}
	hasUsers, repeats := len(seen) > 1 || rows[0].User != "", len(seen) < len(rows)
	if !t.options.NoTotals && (keep == 0 && t.options.AddUp || keep != 0 && repeats) {
		t.checkTotals(rows, hasUsers)
	}
	for _, row := range rows {
		at := seen[row.User]
		if at < 0 {
			seen[row.User], kept = len(kept), append(kept, row)
			continue
		}
		first := &kept[at]
		sum, fits := add(first.Value, row.Value)
		switch given := row.User != ""; {
		case row.Expiry != first.Expiry:
			t.problems.addf(&row, "%s has another expiry in %s; keep one of the rows, or give them the same expiry", row.what(), first.place())
		case given && isChoice && row.Value != first.Value:
			t.problems.addf(&row, "%s is %d here, but %d in %s; keep one of the rows", row.what(), row.Value, first.Value, first.place())
		case given && isChoice:
			t.remark("rows that repeat a user's choice", "each choice counts once", row.User, row.position)
		case given && !isSum && keep == 0:
			t.problems.addf(&row, "%s is also in %s; pass --add-up, and name the key in --sums to sum such rows, or in --exclusive to count them once; "+
				"to keep the best row, name the key in --highest or --lowest", row.what(), first.place())
		case !t.options.AddUp && keep == 0:
			t.problems.addf(&row, "%s is also in %s; pass --add-up to sum such rows, name the key in --highest or --lowest to keep the best one, "+
				"or leave some out with --skip 'COLUMN=TEXT'; if a column says whose counts they are, name it in --user-column", row.what(), first.place())
		case !given && hasUsers && !t.options.Totals: // probably the NULLs of deleted accounts
			t.problems.addf(&row, "the user is empty here and in %s, so these rows would replace the total of %s; "+
				"name the users, or pass --totals if the rows are totals", first.place(), row.what())
		case keep != 0:
			if row.Value != first.Value && (row.Value > first.Value) == (keep == counter.KeepHighest) {
				*first = row
			}
		case !fits || given && sum == math.MinInt64:
			t.problems.addf(&row, "with this row, %s does not fit a signed 64-bit integer; count in a larger unit", row.what())
		default:
			first.Value = sum
		}
	}
	slices.SortFunc(kept, func(a, b Row) int { return a.Line - b.Line }) // a tie goes to the user who reached it first
	return kept
}

// checkChoices adds a problem for each user who has chosen two keys of an exclusive set in one group.
func (t *Table) checkChoices(group []Row) {
	for _, set := range t.options.Keys.Exclusive {
		chosen := map[string]*Row{}
		for i := 0; i < len(group) && len(set) > 1; i++ {
			row := &group[i]
			if row.User == "" || row.Value == 0 || !slices.Contains(set, row.Key) {
				continue
			}
			if first := chosen[row.User]; first != nil {
				t.problems.addf(row, "%s is a second choice beside %s in %s; keep one of the rows, or give each key its own --exclusive",
					row.what(), hint.Shorten(first.Key), first.place())
			}
			chosen[row.User] = row
		}
	}
}
