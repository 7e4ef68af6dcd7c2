package bulk

import (
	"math"
	"slices"
)

// amountKeys returns the keys whose contributions are amounts, such as gifts. The others have only
// likes, which a user can give only once.
func (t *Table) amountKeys() map[string]bool {
	keys := map[string]bool{}
	for _, key := range t.options.Sums {
		keys[key] = true
	}
	for i := range t.rows {
		if row := &t.rows[i]; row.User != "" && row.Value != 0 && row.Value != 1 {
			keys[row.Key] = true
		}
	}
	return keys
}

// combine leaves one row for a counter, and one for each of its users. Further rows are added up if
// the options say so, and are problems otherwise. The only exception is a user's repeated like.
// amounts says whether the counter's key is in amountKeys.
func (t *Table) combine(rows []Row, amounts bool) []Row {
	if len(rows) == 1 {
		return rows
	}
	hasUsers := slices.ContainsFunc(rows, func(r Row) bool { return r.User != "" })
	kept, seen := rows[:0], make(map[string]int, len(rows))
	for _, row := range rows {
		at, repeated := seen[row.User]
		if !repeated {
			seen[row.User], kept = len(kept), append(kept, row)
			continue
		}
		first := &kept[at]
		sum, fits := add(first.Value, row.Value)
		switch isLike := row.User != "" && !amounts; {
		case row.Expiry != first.Expiry:
			t.problems.addf(&row, "%s has another expiry in %s; keep one of the rows, or give them the same expiry", row.what(), first.place())
		case isLike && row.Value != first.Value:
			t.problems.addf(&row, "%s is %d here, but %d in %s; keep one of the rows, or pass --add-up and --sums with the key to sum them",
				row.what(), row.Value, first.Value, first.place())
		case isLike:
			t.remark("rows that repeat a user's like", "each like counts once; if the rows are amounts, pass --add-up and --sums with their key", row.User, row.Line)
		case !t.options.AddUp:
			t.problems.addf(&row, "%s is also in %s; pass --add-up to sum such rows, or remove the extra rows", row.what(), first.place())
		case row.User == "" && hasUsers && !t.options.Totals: // probably the NULLs of deleted accounts
			t.problems.addf(&row, "the user is empty here and in %s, so the sum of these rows would replace the total of %s; "+
				"name the users, or pass --totals if the rows are totals", first.place(), row.what())
		case !fits || row.User != "" && sum == math.MinInt64:
			t.problems.addf(&row, "with this row, %s does not fit a signed 64-bit integer; count in a larger unit", row.what())
		default:
			first.Value = sum
		}
	}
	return kept
}
