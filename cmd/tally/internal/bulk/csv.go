package bulk

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"tally/counter"
	"tally/internal/encoding/textfile"
)

func (t *Table) parseCSV(text string) error {
	h, in, err := t.findHeader(text)
	if err != nil {
		return err
	}
	for r := t.options.newRecord(); in.rest != "" && len(t.rows) <= RowsMax; {
		if h.exported && t.options.Names == Exact {
			return errors.New("it is from tally export, which has put apostrophes before some names; leave out --names exact, so that they are removed")
		}
		r.reset(position{Line: in.line})
		row := in.rest
		cells, err := in.next(h.separator)
		r.source = row[:len(row)-len(in.rest)]
		h.fill(r, in.cells)
		switch {
		case err != nil:
			t.problems.addf(&Row{position: r.position}, "%v", err)
		case len(cells) == 0:
		case slices.EqualFunc(cells, h.names, isSameHeading): // the header of a file that was appended
			h.exported = isExportHeader(row)
		case t.skips(r):
		case h.separator == ',' && len(cells) <= h.width && t.spillsOver(h, cells):
			t.problems.addf(&Row{position: r.position}, "the last count and the cell after it may be one number with a comma; put such a number in quotes, or give the last column a heading")
		case len(cells) > h.width, t.mayBeShifted(h, in.cells):
			t.problems.addf(&Row{position: r.position}, "the row has %d cells, but the header has %d; put text with %q in quotes, and write numbers without it",
				len(in.cells), h.width, h.separator)
		case len(cells) == 1 && h.separator == '|' && strings.Contains(cells[0], "-+-") && strings.Trim(cells[0], "-+") == "":
			return errors.New("it is a table with padded columns, not CSV; run psql with --csv")
		case len(cells) == 1 && len(in.cells) == 1:
			t.problems.addf(&Row{position: r.position}, "the row has only one cell; separate cells with %q, as in the header, or remove the line if it is a comment", h.separator)
		case t.options.Layout != nil && len(in.cells) < len(h.names): // a missing cell would shift counts into other columns
			t.problems.addf(&Row{position: r.position}, "the row has %d cells, but the header has %d; write a %q for each empty cell, or open the file in a spreadsheet and save it again",
				len(in.cells), len(h.names), h.separator)
		default:
			if err := t.readNames(r, h, in.trimmed); err != nil {
				t.problems.addf(&Row{position: r.position}, "%v", err)
			} else {
				t.add(r)
			}
		}
	}
	return nil
}

func isSameHeading(a, b string) bool {
	return strings.EqualFold(strings.TrimPrefix(a, textfile.Mark), b)
}

// readNames replaces the cells of a record by the names that they stand for.
func (t *Table) readNames(r *record, h *header, trimmed []bool) (err error) {
	names := t.options.Names
	if h.exported {
		names = Exported
	}
	for i, c := range t.options.columns {
		if at := h.at[i]; c.hasNames && at >= 0 && at < len(trimmed) && err == nil {
			r.cells[i], err = t.readName(r.cells[i], names, trimmed[at], r.position)
		}
	}
	return err
}

// mayBeShifted reports whether a row that is too long, but ends with an empty cell, may have a separator
// inside a cell. In the value 1,200, the 200 would pass for the cell of the next column. With a layout,
// any cell can have a count or be empty, so no shift would be noticed.
func (t *Table) mayBeShifted(h *header, cells []string) bool {
	if len(cells) <= h.width {
		return false
	}
	if t.options.Layout != nil {
		return true
	}
	at := h.at[valueColumn]
	return h.separator == ',' && ambiguousNumber.MatchString(cells[at]+","+cells[at+1])
}

// spillsOver reports whether a row has text in a column without a heading, which may be the end of the
// count before it.
func (t *Table) spillsOver(h *header, cells []string) bool {
	last := len(h.names) - 1
	column := slices.Index(h.at, last)
	return len(cells) > len(h.names) && column >= 0 && t.options.columns[column].hasCounts && ambiguousNumber.MatchString(cells[last]+","+cells[last+1])
}

// csvReader splits text into rows. Unlike encoding/csv, it allows spaces around quotes, and keeps
// only the spaces inside them, unless names is Exact or MySQL. Lines end with \n.
type csvReader struct {
	rest    string
	line    int      // at which rest begins
	cells   []string // of the last row
	trimmed []bool   // for each cell, whether it had spaces around it and no quotes
	names   Names
}

// next returns the cells of a row, without the empty ones at its end. They are valid until the next
// call. After an error it continues with the next line.
func (r *csvReader) next(separator byte) ([]string, error) {
	text, exact := r.rest, r.names == Exact || r.names == MySQL
	if !exact {
		text = strings.TrimPrefix(text, textfile.Mark) // of a file that was appended
	}
	padding := func(c rune) bool { return !exact && c != '\n' && c != rune(separator) && unicode.IsSpace(c) }
	r.cells, r.trimmed = r.cells[:0], r.trimmed[:0]
	for more := true; more; {
		before := len(text)
		text = strings.TrimLeftFunc(text, padding)
		var cell string
		quoted := strings.HasPrefix(text, `"`) && r.names != MySQL
		if quoted {
			var closed bool
			if cell, text, closed = cutQuoted(text); !closed {
				return nil, r.skipLine(`a quotation mark is not closed; close it, and write one inside a cell as ""`)
			}
		}
		end := 0
		for end < len(text) && text[end] != separator && text[end] != '\n' {
			end++
		}
		if plain := strings.TrimRightFunc(text[:end], padding); !quoted {
			cell = plain
		} else if plain != "" {
			return nil, r.skipLine(`text follows a closing quotation mark; write one inside a cell as ""`)
		}
		r.cells, r.trimmed = append(r.cells, cell), append(r.trimmed, !quoted && len(cell) < before-len(text)+end)
		more = end < len(text) && text[end] == separator
		text = text[min(end+1, len(text)):]
	}
	r.line += strings.Count(r.rest[:len(r.rest)-len(text)], "\n")
	r.rest = text
	cells := r.cells
	for len(cells) > 0 && strings.TrimSpace(cells[len(cells)-1]) == "" {
		cells = cells[:len(cells)-1]
	}
	return cells, nil
}

func (r *csvReader) skipLine(cause string) error {
	_, r.rest, _ = strings.Cut(r.rest, "\n")
	r.line++
	return errors.New(cause)
}

// cutQuoted returns the content of the quoted cell at the beginning of text, and what follows it.
func cutQuoted(text string) (cell, rest string, closed bool) {
	for rest = text[1:]; ; rest = rest[1:] {
		if _, rest, closed = strings.Cut(rest, `"`); !closed {
			return "", "", false
		}
		if !strings.HasPrefix(rest, `"`) {
			return strings.ReplaceAll(text[1:len(text)-len(rest)-1], `""`, `"`), rest, true
		}
	}
}

// An export that has put apostrophes into names says so by quoting its last column's name. That means
// nothing to other readers of CSV, and programs that write CSV quote either all these names or none.
const (
	countersStart, usersStart = "group,key,value,", "group,key,user,value,"
	plainEnd, markedEnd       = "expires\n", `"expires"` + "\n"
)

// isExportHeader reports whether text begins with the header of an export that has marked names.
func isExportHeader(text string) bool {
	text = strings.TrimPrefix(text, textfile.Mark)
	return strings.HasPrefix(text, countersStart+markedEnd) || strings.HasPrefix(text, usersStart+markedEnd)
}

// appendCSVHeader appends the first line. Excel needs a byte order mark to recognise UTF-8, but
// other programs stumble over it. So there is one only if a name needs it.
func appendCSVHeader(out []byte, rows []Row, users bool) []byte {
	anyName := func(is func(string) bool) bool {
		return slices.ContainsFunc(rows, func(r Row) bool { return is(r.Group) || is(r.Key) || is(r.User) })
	}
	beyondASCII := func(c rune) bool { return c > unicode.MaxASCII }
	if anyName(func(name string) bool { return strings.ContainsFunc(name, beyondASCII) }) {
		out = append(out, textfile.Mark...)
	}
	start, end := countersStart, plainEnd
	if users {
		start = usersStart
	}
	if anyName(func(name string) bool { return NameCell(name) != name }) {
		end = markedEnd
	}
	return append(out, start+end...)
}

func appendCSVRow(out []byte, r *Row, users bool) []byte {
	names := []string{r.Group, r.Key, r.User}
	if !users {
		names = names[:2]
	}
	for _, name := range names {
		cell := NameCell(name)
		if strings.ContainsAny(cell, `,;"`) {
			cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
		out = append(append(out, cell...), ',')
	}
	out = append(append(out, NumberCell(strconv.FormatInt(r.Value, 10))...), ',')
	if r.Expiry.Rule == counter.ExpireAt {
		out = append(out, r.Expiry.String()...)
	}
	return append(out, '\n')
}
