package bulk

import (
	"fmt"
	"strings"
)

// Label is the text of a cell, with the name of its column.
type Label struct{ Column, Text string }

// ParseLabel reads COLUMN=TEXT. The text may be empty.
func ParseLabel(flag string) (Label, error) {
	column, text, found := strings.Cut(flag, "=")
	if !found || plainSpaces(column) == "" {
		return Label{}, fmt.Errorf("--skip %q: want a column and the text of its cell, such as 'Region=Total'", flag)
	}
	return Label{plainSpaces(column), plainSpaces(text)}, nil
}

// flag returns the flag that skips the rows with the label, quoted for a shell.
func (l Label) flag() string {
	return "--skip '" + strings.ReplaceAll(l.Column+"="+l.Text, "'", `'\''`) + "'"
}

// skips reports whether Options.Skip leaves a record out.
func (t *Table) skips(r *record) (skipped bool) {
	for i, skip := range t.options.Skip {
		if at := t.options.columnOf(skip.Column); (r.has[at] || t.options.Layout != nil) && plainSpaces(r.cells[at]) == skip.Text {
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
