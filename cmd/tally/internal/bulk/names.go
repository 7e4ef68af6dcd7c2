package bulk

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tally/internal/encoding/hint"
)

// Names says how the cells of CSV stand for groups, keys and users.
type Names string

// The ways to read names. The zero value means Spreadsheet.
const (
	// Spreadsheet removes the spaces around cells, and the apostrophes that an export adds.
	Spreadsheet Names = "spreadsheet"
	// Exact takes each cell as RFC 4180 says.
	Exact Names = "exact"
	// MySQL reads the output of mysql --batch: tabs between cells, backslashes, and no quoting.
	MySQL Names = "mysql"
)

var mysqlEscapes = strings.NewReplacer(`\\`, `\`, `\t`, "\t", `\n`, "\n", `\0`, "\x00")

// roundedNumber matches a name that ends as spreadsheets and SQLite print a long number. It does
// not match hexadecimal IDs such as 12e45.
var roundedNumber = regexp.MustCompile(`(?:^|[^\w.,])-?\d(?:[.,]\d+)?[eE]\+\d\d+$`)

// formattedID matches an ID that a program has taken for a number, such as 42.0 or 1,234,567.
var formattedID = regexp.MustCompile(`^(\d+\.0+|[1-9]\d{0,2}((,\d{3})+|(\.\d{3})+|(\p{Zs}\d{3})+))$`)

// checkFormatted tells the user of a name that is probably not the ID that it was.
func (t *Table) checkFormatted(name string, line int) {
	if strings.ContainsAny(name, ".,\u00A0\u202F ") && formattedID.MatchString(name) {
		t.remark("names that look like formatted numbers", "they are taken as text, so 42.0 is not the ID 42", name, line)
	}
}

const keptMarks = "names that keep an apostrophe, which marks text in an export"

// checkExported tells the user if an export is read exactly, which would make '007 of 007. A single
// cell that an export would have marked shows that the file is from elsewhere.
func (t *Table) checkExported(cell string, line int) {
	switch {
	case !t.likeExport:
	case unmarkCell(cell) != cell:
		t.remark(keptMarks, "if the file is from tally export, leave out --names exact", cell, line)
	case markCell(cell) != cell:
		t.likeExport = false
		t.remarks = slices.DeleteFunc(t.remarks, func(r remark) bool { return r.what == keptMarks })
	}
}

// readName returns the name in a cell of CSV, and records what the user should know about it.
// trimmed means that there were spaces around the cell.
func (t *Table) readName(cell string, trimmed bool, line int) (string, error) {
	if cell == "NULL" || cell == `\N` {
		t.remark("names that look like the NULL of a database", "they are taken as text", cell, line)
	}
	switch t.options.Names {
	case Exact:
		t.checkExported(cell, line)
		return cell, nil
	case MySQL:
		return mysqlEscapes.Replace(cell), nil
	}
	const advice = "if the file is from a database, use --names exact"
	name := unmarkCell(cell)
	if name != cell {
		t.remark("names that lose an apostrophe, which marks text in an export", "that is right for tally export, but "+advice, cell, line)
	} else if strings.Contains(cell, "+") && roundedNumber.MatchString(cell) {
		if !needsMark(cell) { // an export writes such a name as it is, so it cannot be refused
			t.remark("names that end with a rounded number", "format IDs as text, and save the file again", cell, line)
		} else {
			return "", fmt.Errorf("the name %s is a long number that a spreadsheet has rounded, so digits are lost; "+
				"load the IDs into a column that is formatted as text, or use --names exact if this is the name", hint.Shorten(cell))
		}
	}
	t.checkFormatted(cell, line)
	if trimmed && cell != "" {
		t.remark("names that lose the spaces around them", advice, cell, line)
	}
	if strings.Contains(cell, `\\`) {
		t.remark("names with two backslashes, which both stay", "if the file is from mysql --batch, use --names mysql", cell, line)
	}
	return name, nil
}
