package bulk

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tally/counter"
)

// MergeKeys says what the contributions to each key of a merged file mean.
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

// CheckNamed returns an error if the table has contributions to keys that k does not name. A guess
// would drop gifts or double votes, and a second merge could not correct that.
func (k MergeKeys) CheckNamed(t *Table) error {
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
	if len(unnamed) == 0 {
		return nil
	}
	return fmt.Errorf("the file has contributions to %s, which are in neither --sums nor --exclusive", strings.Join(unnamed, ", "))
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

// reconcile decides which of a user's rows are added beside their current contributions.
func (k MergeKeys) reconcile(rows []Row, current []counter.Contribution) *reconciled {
	hasGiven := func(key string) bool {
		return slices.ContainsFunc(current, func(c counter.Contribution) bool { return c.Key == key && c.Value != 0 })
	}
	r := new(reconciled)
	for _, row := range rows {
		if rivals := k.setOf(row.Key); !slices.ContainsFunc(rivals, hasGiven) {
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
