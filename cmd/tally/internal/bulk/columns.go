package bulk

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"tally/internal/encoding/hint"
)

// column is a column of CSV, or a field of JSON Lines, that an import reads.
type column struct {
	name                string
	hasNames, hasCounts bool
	optional            bool
	onlySkips           bool // only Options.Skip reads it, so it is otherwise ignored
}

// The indexes of fixedColumns.
const (
	groupColumn = iota
	keyColumn
	valueColumn
	expiresColumn
	userColumn
)

// DefaultUserColumn is the name of the column with the users, unless the options name another.
const DefaultUserColumn = "user"

// fixedColumns are the columns of a file without a Layout, which has a row for each counter.
var fixedColumns = []column{
	groupColumn:   {name: "group", hasNames: true},
	keyColumn:     {name: "key", hasNames: true},
	valueColumn:   {name: "value", hasCounts: true},
	expiresColumn: {name: "expires", optional: true},
	userColumn:    {name: DefaultUserColumn, hasNames: true, optional: true},
}

// prepare sets the columns to read.
func (o *Options) prepare() {
	o.columns = slices.Clone(fixedColumns)
	o.columns[userColumn].name = cmp.Or(plainSpaces(o.UserColumn), DefaultUserColumn)
	if o.Layout != nil {
		o.columns = slices.Clone(o.Layout.columns)
	} else if o.Users == IgnoreUsers {
		o.columns[userColumn].name = "\n" // which plainSpaces removes from every name in a file
	}
	for _, skip := range o.Skip {
		if o.columnOf(skip.Column) < 0 {
			o.columns = append(o.columns, column{name: skip.Column, onlySkips: true})
		}
	}
}

// columnOf returns the index in columns for a name in the file, or -1.
func (o *Options) columnOf(name string) int { return indexOfColumn(o.columns, name) }

func indexOfColumn(columns []column, name string) int {
	name = plainSpaces(name)
	return slices.IndexFunc(columns, func(c column) bool { return strings.EqualFold(c.name, name) })
}

// plainSpaces returns a column's name as one would type it. In a sheet, it can span several lines.
func plainSpaces(name string) string {
	if !strings.ContainsFunc(name, unicode.IsSpace) {
		return name
	}
	return strings.Join(strings.Fields(name), " ")
}

// record is the text of one row of a file. Its slices have the indexes of Options.columns.
type record struct {
	position
	cells []string
	has   []bool // the file has the column, or the line has the field
}

func (o *Options) newRecord() *record {
	return &record{cells: make([]string, len(o.columns)), has: make([]bool, len(o.columns))}
}

// reset empties the record for another line.
func (r *record) reset(at position) {
	r.position = at
	clear(r.cells)
	clear(r.has)
}

// namesShownMax limits the columns or keys of a file in a message.
const namesShownMax = 100

// listNames returns the names for a message.
func listNames(names []string) string {
	var shown []string
	for _, name := range names {
		if name = plainSpaces(name); name != "" {
			shown = append(shown, hint.Shorten(name))
		}
	}
	if len(shown) > namesShownMax {
		shown = append(shown[:namesShownMax], "and others")
	}
	return strings.Join(shown, ", ")
}

var (
	likeUser    = regexp.MustCompile(`(?i)^\s*(user.|contributor|player|member|account|voter|liker|donor|sender|uid$)`)
	likeExpires = regexp.MustCompile(`(?i)^\s*(expir|ttl)`)
)

// noteIgnored tells the user of an unknown column or field. A layout names its columns, so there the
// user only needs to know of those that would have a meaning without it.
func (t *Table) noteIgnored(what, name string) {
	advice := ""
	switch meaning := indexOfColumn(fixedColumns, name); {
	case t.options.Layout == nil && likeUser.MatchString(name) && t.options.Users == DetectUsers:
		advice = "; if it says whose contribution a row is, name it in --user-column"
	case t.options.Layout == nil:
	case meaning == expiresColumn:
		advice = "; an import with --counter sets no expiry times"
	default:
		return
	}
	t.notef("the %s %s is ignored%s", what, hint.Shorten(name), advice)
}

// checkIgnored returns an error if an unknown column or field seems to be meant as expires or user. If it
// were ignored, the counters would stay for ever, or count a user's like twice.
func (o *Options) checkIgnored(name string) error {
	if o.Layout != nil && o.Users == DetectUsers && indexOfColumn(fixedColumns, name) == userColumn {
		return fmt.Errorf("%s may say whose counts a row has; pass --contributions to import them as these users' contributions, or --contributions=false to ignore it", hint.Shorten(name))
	}
	if o.Layout == nil && likeExpires.MatchString(name) {
		return fmt.Errorf("%s is unknown; rename it to \"expires\", or remove it", hint.Shorten(name))
	}
	return nil
}
