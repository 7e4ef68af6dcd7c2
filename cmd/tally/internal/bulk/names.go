package bulk

import (
	"fmt"
	"regexp"
	"strings"

	"tally/internal/encoding/hint"
)

// Names says how the cells of CSV stand for groups, keys and users.
type Names string

// The ways to read names. The zero value means Spreadsheet.
const (
	// Spreadsheet removes the spaces around cells. It refuses an apostrophe that an export may have added,
	// unless the header shows that the file is an export.
	Spreadsheet Names = "spreadsheet"
	// Exported is like Spreadsheet, but removes the apostrophes that an export adds.
	Exported Names = "export"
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
func (t *Table) checkFormatted(name string, at position) {
	if strings.ContainsAny(name, ".,\u00A0\u202F ") && formattedID.MatchString(name) {
		t.remark("names that look like formatted numbers", "they are taken as text, so 42.0 is not the ID 42", name, at)
	}
}

// readName returns the name in a cell of CSV, and records what the user should know about it.
// trimmed means that there were spaces around the cell.
func (t *Table) readName(cell string, names Names, trimmed bool, at position) (string, error) {
	if cell == "NULL" || cell == `\N` {
		t.remark("names that look like the NULL of a database", "they are taken as text", cell, at)
	}
	switch names {
	case Exact:
		return cell, nil
	case MySQL:
		return mysqlEscapes.Replace(cell), nil
	}
	name := unmarkCell(cell)
	if name != cell && names != Exported {
		return "", fmt.Errorf("the apostrophe in %s can belong to the name, or mark it as text; "+
			"pass --names exact to keep it, or --names export to remove it, as in a file from tally export", hint.Shorten(cell))
	}
	if name == cell && strings.Contains(cell, "+") && roundedNumber.MatchString(cell) {
		if !mayHaveMark(cell) { // an export writes such a name as it is, so it cannot be refused
			t.remark("names that end with a rounded number", "format IDs as text, and save the file again", cell, at)
		} else {
			return "", fmt.Errorf("the name %s is a long number that a spreadsheet has rounded, so digits are lost; "+
				"load the IDs into a column that is formatted as text, or use --names exact if this is the name", hint.Shorten(cell))
		}
	}
	t.checkFormatted(cell, at)
	if trimmed && cell != "" {
		t.remark("names that lose the spaces around them", "if the file is from a database, use --names exact", cell, at)
	}
	if strings.Contains(cell, `\\`) {
		t.remark("names with two backslashes, which both stay", "if the file is from mysql --batch, use --names mysql", cell, at)
	}
	return name, nil
}
