package bulk

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// OtherKeys, among Keys.Sums, stands for every key that Keys does not name.
const OtherKeys = "*"

// Keys says how two values of a key are combined, in a merge and in the repeated rows of a file.
type Keys struct {
	// Sums are the keys whose values and contributions are added.
	Sums []string
	// Exclusive has sets of keys. A user contributes to at most one key of a set, and only once.
	Exclusive [][]string
	// IfMissing are the keys of counters that a merge sets only if the cluster lacks them.
	IfMissing []string
	// Highest and Lowest are the keys of peaks and best scores, of which the better value stays.
	Highest, Lowest []string
}

// notAdded returns the keys that OtherKeys does not stand for.
func (k Keys) notAdded() []string {
	return slices.Concat(slices.Concat(k.Exclusive...), k.IfMissing, k.Highest, k.Lowest)
}

// Check returns an error if a key is invalid, or has two meanings.
func (k Keys) Check() error {
	named := append(k.notAdded(), k.Sums...)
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

// CheckNamed returns an error unless k says how to merge each key of the table. A guess would drop
// gifts, double votes or reopen a poll, and a second merge could not correct that.
func (k Keys) CheckNamed(t *Table) error {
	special, absent, unnamed := k.notAdded(), k.notAdded(), map[string]bool{}
	for i := range t.fileRows {
		switch row := &t.fileRows[i]; {
		case row.User != "" && slices.Contains(k.IfMissing, row.Key):
			return fmt.Errorf("%s has %s, but --if-missing is only for counters without contributions; "+
				"name the key in --exclusive to keep a user's newer contribution, or in --highest or --lowest to keep the better one", row.place(), row.what())
		case slices.Contains(special, row.Key):
			absent = slices.DeleteFunc(absent, func(key string) bool { return key == row.Key })
		case !slices.Contains(k.Sums, row.Key):
			unnamed[row.Key] = true
		}
	}
	others := slices.Sorted(maps.Keys(unnamed))
	if len(others) == 0 || slices.Contains(k.Sums, OtherKeys) {
		return checkSpelling(absent, others, t.options.Layout)
	}
	return fmt.Errorf("no flag says how to merge these keys: %s\n"+
		"Name counts and gifts in --sums, each like or poll in its own --exclusive, peaks and best scores in --highest or --lowest, "+
		"and stock and switches in --if-missing. --sums '*' stands for all keys that no other flag names",
		listNames(others))
}

// CheckBest returns an error if the table has rows, but lacks a key of Highest or Lowest. With Options.AddUp,
// the rows of the key that was meant would be summed. A merge has CheckNamed instead.
func (k Keys) CheckBest(t *Table) error {
	for _, key := range slices.Concat(k.Highest, k.Lowest) {
		if len(t.fileRows) > 0 && !slices.ContainsFunc(t.fileRows, func(r Row) bool { return r.Key == key }) {
			return fmt.Errorf("the file has no key %s, and --add-up would sum the rows of all other keys; "+
				"in --highest and --lowest, write each key in full, and not the name of its column", hint.Shorten(key))
		}
	}
	return nil
}

// checkSpelling returns an error if a key that the file lacks may be meant as one that OtherKeys adds.
// layout may be nil.
func checkSpelling(absent, added []string, layout *Layout) error {
	for _, named := range absent {
		if layout != nil && len(added) > 0 && layout.isOnlyColumn(named) {
			return fmt.Errorf("%s is a column, but no key of the file, so --sums '*' would add %s; name the keys of --counter instead of their columns",
				hint.Shorten(named), listNames(added))
		}
		for _, key := range added {
			if matches, _ := path.Match(named, key); matches || hint.IsTypo(strings.TrimSpace(named), key) {
				return fmt.Errorf("the file has no key %s, and --sums '*' would add %s; write each key in full as the file does, or name %[2]s in --sums",
					hint.Shorten(named), hint.Shorten(key))
			}
		}
	}
	return nil
}

func (k Keys) isSum(key string) bool {
	return slices.Contains(k.Sums, key) || slices.Contains(k.Sums, OtherKeys) && !slices.Contains(k.notAdded(), key)
}

// keepOf returns which of two values of a key is the better one, or 0 if the key has no best value.
func (k Keys) keepOf(key string) counter.Keep {
	switch {
	case slices.Contains(k.Highest, key):
		return counter.KeepHighest
	case slices.Contains(k.Lowest, key):
		return counter.KeepLowest
	}
	return 0
}

// choiceOf returns the exclusive set with the key, or nil.
func (k Keys) choiceOf(key string) []string {
	for _, set := range k.Exclusive {
		if slices.Contains(set, key) {
			return set
		}
	}
	return nil
}
