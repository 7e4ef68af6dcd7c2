package bulk

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Reports often have rows with totals, which would count everything twice. This file finds such rows, and
// leaves out those that the user names.

// Label is the text of a cell, with the name of its column.
type Label struct{ Column, Text string }

// ParseLabel reads COLUMN=TEXT. The text may be empty.
func ParseLabel(flag string) (Label, error) {
	column, text, found := strings.Cut(flag, "=")
	if !found || plainSpaces(column) == "" {
		return Label{}, fmt.Errorf("--skip %q: want a column and the text of its cell, such as 'Region=Total'", flag)
	}
	return Label{plainSpaces(column), strings.TrimSpace(text)}, nil
}

// flag returns the flag that skips the rows with the label, quoted for a shell.
func (l Label) flag() string {
	return "--skip '" + strings.ReplaceAll(plainSpaces(l.Column+"="+l.Text), "'", `'\''`) + "'"
}

// skips reports whether Options.Skip leaves a record out.
func (t *Table) skips(r *record) (skipped bool) {
	for i, skip := range t.options.Skip {
		if slices.ContainsFunc(r.labels, func(l Label) bool {
			return plainSpaces(l.Text) == plainSpaces(skip.Text) && strings.EqualFold(plainSpaces(l.Column), skip.Column)
		}) {
			t.skipped[i]++
			skipped = true
		}
	}
	return skipped
}

// checkSkipped returns an error if a label of Options.Skip is in no row, because it is then misspelled.
func (t *Table) checkSkipped() error {
	for i, skip := range t.options.Skip {
		if t.skipped[i] == 0 {
			return fmt.Errorf("%s matches no row; write the column and the cell as the file does, or leave the flag out", skip.flag())
		}
		t.notef("rows that %s leaves out: %d", skip.flag(), t.skipped[i])
	}
	return nil
}

// labelIndex remembers the texts in the columns that an import ignores. It stores each text only once.
type labelIndex struct {
	numbers map[Label]int32
	labels  []Label
	named   []bool // whether the label is called a total
	ofLine  [][]int32
}

func (x *labelIndex) add(r *record, options *Options) {
	var numbers []int32
	for _, l := range r.labels {
		if l.Text != "" && !strings.ContainsFunc(l.Text, unicode.IsLetter) || l.Column == "" || options.columnOf(l.Column) >= 0 {
			continue
		}
		number, known := x.numbers[l]
		if !known {
			number = int32(len(x.labels))
			x.numbers[l], x.labels, x.named = number, append(x.labels, l), append(x.named, likeTotal.MatchString(l.Text))
		}
		numbers = append(numbers, number)
	}
	for len(x.ofLine) < r.Line {
		x.ofLine = append(x.ofLine, nil)
	}
	x.ofLine = append(x.ofLine, numbers)
}

// rowSum adds up some rows of a counter.
type rowSum struct{ sum, rows int64 }

// isTotalIn reports whether the rows look like totals among all rows of their counter: they are larger than
// the average, and make up half of the sum. With subtotals and a grand total, each level makes up a third.
func (p rowSum) isTotalIn(all rowSum) bool {
	isFraction := func(a, b int64) bool { return b*p.sum == a*all.sum && b*p.rows < a*all.rows }
	return isFraction(1, 2) || all.rows >= 6 && (isFraction(1, 3) || p.rows >= 3 && isFraction(2, 3))
}

// checkTotals returns an error if one label marks the totals of most counters that have it. Small or round
// counts look like totals by chance, as 2, 2 and 4 do, and that happens more often in a large file. So the
// label needs several such counters, or one with a sum that is too exact to be chance. If the label is
// called a total, it is enough that its rows are not below the average.
func (x *labelIndex) checkTotals(sorted []Row) error {
	present, matched, counters := make([]int, len(x.labels)), make([]int, len(x.labels)), 0
	precision := make([]int64, len(x.labels)) // the largest total, in units of its rows' common divisor
	for rows := range runs(sorted, sameCounter) {
		if len(rows) == 1 {
			continue
		} else if len(rows) > 2 {
			counters++
		}
		all, marked, unit := rowSum{}, map[int32]rowSum{}, int64(0)
		for _, row := range rows {
			all = rowSum{all.sum + row.Value, all.rows + 1}
			for rest := row.Value; rest != 0; {
				unit, rest = rest, unit%rest
			}
			for _, number := range x.ofLine[row.Line] {
				marked[number] = rowSum{marked[number].sum + row.Value, marked[number].rows + 1}
			}
		}
		for number, p := range marked {
			named := x.named[number]
			if p.sum == 0 && all.sum == 0 || len(rows) == 2 && !named { // it says nothing
				continue
			}
			if present[number]++; named && p.rows < all.rows && p.sum*all.rows >= all.sum*p.rows || p.isTotalIn(all) {
				matched[number]++
				precision[number] = max(precision[number], p.sum/unit, -p.sum/unit)
			}
		}
	}
	best := -1
	for number, n := range matched {
		if 4*n > 3*present[number] && (x.named[number] || n >= max(2, min(10, counters/10)) || precision[number] >= 100*int64(counters)) &&
			(best < 0 || n > matched[best] || n == matched[best] && x.labels[best].Text == "") {
			best = number
		}
	}
	if best < 0 {
		return nil
	}
	return fmt.Errorf("the rows with %q in the column %q are totals of other rows, which --add-up would count again; "+
		"pass %s, and skip any other totals and subtotals too; if these rows are no totals, remove that column",
		x.labels[best].Text, x.labels[best].Column, x.labels[best].flag())
}

// columnSum adds up the counts that one column gives to one key.
type columnSum struct {
	sum, largest float64
	rows         int
	row          Row   // the largest
	label        Label // of that row
}

// sumName names a columnSum. The key is "" if all rows are in one group.
type sumName struct {
	column int
	key    string
}

// columnSumsMax limits the memory for a file with very many keys.
const columnSumsMax = 1000

var likeTotal = regexp.MustCompile(`(?i)(^| )(sub-?)?totals?:?$`)

// addToSum records a count of a Layout, for noteTotals.
func (t *Table) addToSum(c counterColumn, r *record, row *Row) {
	l := t.options.Layout
	name, telling := sumName{c.column, row.Key}, l.user // the column that tells the rows apart
	if len(l.group.columns) > 0 {
		telling = l.group.columns[len(l.group.columns)-1]
	} else if len(c.key.columns) > 0 {
		name.key, telling = "", c.key.columns[0]
	}
	s, known := t.sums[name]
	if !known && len(t.sums) == columnSumsMax {
		return
	}
	if value := float64(row.Value); value > s.largest {
		s.largest, s.label, s.row = value, Label{l.columns[telling].name, r.cells[telling]}, *row
	}
	s.sum, s.rows = s.sum+float64(row.Value), s.rows+1
	t.sums[name] = s
}

// noteTotals tells the user of a row that is about the sum of all others, or that is called a total.
// A row that is added to others gets no note, because its label would leave those out too.
func (t *Table) noteTotals() {
	var first columnSum
	for _, s := range t.sums {
		isSum := s.rows > 2 && math.Abs(s.sum-2*s.largest) < s.largest/20
		if (isSum || likeTotal.MatchString(s.label.Text)) && (first.rows == 0 || cmp.Or(s.row.Line-first.row.Line, strings.Compare(s.label.Column, first.label.Column)) < 0) {
			first = s
		}
	}
	repeats := func(r Row) bool {
		return sameCounter(&r, &first.row) && r.User == first.row.User && r.Line != first.row.Line
	}
	if first.rows > 0 && !slices.ContainsFunc(t.rows, repeats) {
		t.notef("%s looks like the total of the other rows; it is imported like them, so pass %s if it should have no counters; "+
			"to remove it after the import, use \"tally delete\", or \"tally withdraw\" for a user", first.row.place(), first.label.flag())
	}
}
