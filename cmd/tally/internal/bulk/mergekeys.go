package bulk

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tally/counter"
)

// MergeKeys says what the contributions to some keys mean. All other keys of a group are taken to
// exclude each other, so that nobody ends up with two votes.
type MergeKeys struct {
	// Sums are the keys whose old and new contributions are added.
	Sums []string
	// Exclusive has sets of keys. A user contributes to at most one key of a set.
	Exclusive [][]string
}

// Check returns an error if a key is invalid, or has two meanings.
func (k MergeKeys) Check() error {
	named := append(slices.Concat(k.Exclusive...), k.Sums...)
	for i, key := range named {
		if err := counter.CheckKey(key); err != nil {
			return err
		}
		if slices.Contains(named[:i], key) {
			return fmt.Errorf("the key %q is named twice", key)
		}
	}
	return nil
}

// keysShownMax limits the keys in a message.
const keysShownMax = 5

// Unnamed lists, for a message, the keys of the table's contributions that k does not name. It fails if
// there are some while a sum is not in the table, because a mistyped sum loses gifts for good.
func (k MergeKeys) Unnamed(t *Table) (string, error) {
	present := map[string]bool{}
	for _, row := range t.rows {
		if row.User != "" {
			present[row.Key] = true
		}
	}
	var unnamed []string
	for _, key := range slices.Sorted(maps.Keys(present)) {
		if !k.isSum(key) && k.setOf(key) == nil {
			unnamed = append(unnamed, strconv.Quote(key))
		}
	}
	if len(unnamed) > keysShownMax {
		unnamed = append(unnamed[:keysShownMax], "and others")
	}
	list := strings.Join(unnamed, ", ")
	for _, key := range k.Sums {
		if !present[key] && list != "" {
			return "", fmt.Errorf("the file has no contribution to %q, but has some to %s", key, list)
		}
	}
	return list, nil
}

func (k MergeKeys) isSum(key string) bool { return slices.Contains(k.Sums, key) }

// setOf returns the exclusive set with the key, or nil.
func (k MergeKeys) setOf(key string) []string {
	for _, set := range k.Exclusive {
		if slices.Contains(set, key) {
			return set
		}
	}
	return nil
}

// areChoices reports whether the keys of all rows are in exclusive sets.
func (k MergeKeys) areChoices(rows []Row) bool {
	return !slices.ContainsFunc(rows, func(row Row) bool { return k.setOf(row.Key) == nil })
}

// rivals returns the keys on which a contribution of the user supersedes the row. current has the
// user's contribution to each counter of the group, including those of 0.
func (k MergeKeys) rivals(row *Row, current []counter.Contribution) []string {
	if set := k.setOf(row.Key); set != nil || k.isSum(row.Key) {
		return set
	}
	rivals := []string{row.Key}
	for _, c := range current {
		named := k.isSum(c.Key) || k.setOf(c.Key) != nil
		// Presence ends by itself, so it is no choice against a contribution that stays.
		transient := c.ExpiresMs != 0 && !row.expires()
		if !named && !transient {
			rivals = append(rivals, c.Key)
		}
	}
	return rivals
}

// reconcile decides which of a user's rows are added beside their current contributions.
func (k MergeKeys) reconcile(rows []Row, current []counter.Contribution) *reconciled {
	hasGiven := func(key string) bool {
		return slices.ContainsFunc(current, func(c counter.Contribution) bool { return c.Key == key && c.Value != 0 })
	}
	r := new(reconciled)
	for _, row := range rows {
		if rivals := k.rivals(&row, current); !slices.ContainsFunc(rivals, hasGiven) {
			r.rows = append(r.rows, row)
			r.unused = append(r.unused, rivals...)
		}
	}
	slices.Sort(r.unused)
	r.unused = slices.Compact(r.unused)
	return r
}

// reconciled is what a merge adds for a user who already has contributions in the group.
type reconciled struct {
	rows   []Row
	unused []string // the keys to which the user must still have no contribution
}
