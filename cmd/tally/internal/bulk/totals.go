package bulk

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tally/client"
	"tally/counter"
	"tally/internal/hint"
)

// CheckTotals returns notes about counters that would disagree with their contributions after the
// import, because of what the cluster already has. It returns *Problems for rows that would reset such a
// counter, which nodes refuse. It changes nothing. After an error, notes may be missing.
func (t *Table) CheckTotals(ctx context.Context, query func(context.Context, ...client.Part) (client.QueryResult, error)) (notes []string, _ error) {
	var (
		countedTwice []counter.Name
		values       = map[counter.Name]int64{} // of countedTwice
		unnamed      = map[counter.Name]int{}   // contributors of counters that get a total
		named        []*Row                     // the file's contributions to those counters
		resets       []*Row                     // totals of 0 for counters to which the file contributes nothing
	)
	err := readEach(ctx, query, t.groups, partWithContributors, func(rows []Row, found *counter.Reading) {
		for rows := range runs(rows, sameCounter) {
			name, total, given := rows[0].name(), totalOf(rows), contributionTo(found, rows[0].Key)
			switch {
			case total == nil && given.Contributors == 0 && given.Counter != 0:
				countedTwice = append(countedTwice, name)
				values[name] = given.Counter
			case total != nil && given.Contributors > 0 && (len(rows) > 1 || total.Value != given.Counter):
				unnamed[name] = given.Contributors
				named = appendContributions(named, rows)
				if given.Counter != 0 && !slices.ContainsFunc(rows, func(r Row) bool { return r.Value != 0 }) {
					resets = append(resets, total)
				}
			}
		}
	})
	if err != nil {
		return nil, err
	}
	if len(countedTwice) > 0 {
		first := slices.MinFunc(countedTwice, compareNames)
		notes = append(notes, fmt.Sprintf("contributions are added to counters that already have a value, such as %s of %s, which is %d; "+
			"if that value includes them, give each counter a first row with an empty user and its total",
			hint.Shorten(first.Key), hint.Shorten(first.Group), values[first]))
	}

	err = readEach(ctx, query, named, (*Row).part, func(row *Row, found *counter.Reading) {
		if contributionTo(found, row.Key).Value != 0 {
			unnamed[row.name()]--
		}
	})
	var problems Problems
	for _, total := range resets {
		if err == nil && unnamed[total.name()] > 0 {
			problems.addf(total, "the row resets %s to 0, but the counter has contributions; delete the counter first, or remove the row", total.what())
		}
	}
	var leftOut []counter.Name
	for name, contributors := range unnamed {
		if contributors > 0 {
			leftOut = append(leftOut, name)
		}
	}
	if err == nil && len(leftOut) > 0 {
		first := slices.MinFunc(leftOut, compareNames)
		notes = append(notes, fmt.Sprintf("counters that are set although they have contributors whom the file does not name: %d, such as %s of %s; "+
			"the total can end below its contributions; to add the file to what is there, import it with --merge instead",
			len(leftOut), hint.Shorten(first.Key), hint.Shorten(first.Group)))
	}
	return notes, cmp.Or(err, problems.err())
}

// partWithContributors reads the counters of a group with the numbers of their contributors, which
// come with the contributions of any user.
func partWithContributors(rows []Row) client.Part {
	part := partOfGroup(rows)
	part.User = cmp.Or(rows[len(rows)-1].User, "anyone")
	return part
}

func contributionTo(found *counter.Reading, key string) counter.Contribution {
	for _, given := range found.Contributions {
		if given.Key == key {
			return given
		}
	}
	return counter.Contribution{}
}

func appendContributions(list []*Row, rows []Row) []*Row {
	for i := range rows {
		if rows[i].User != "" {
			list = append(list, &rows[i])
		}
	}
	return list
}

func (r *Row) name() counter.Name { return counter.Name{Group: r.Group, Key: r.Key} }

func compareNames(a, b counter.Name) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Key, b.Key))
}
