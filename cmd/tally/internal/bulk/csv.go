package bulk

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"tally/counter"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/textfile"
)

// TitleLinesMax is how many lines with text may come before the header.
const TitleLinesMax = 20

// header describes the rows of a CSV file.
type header struct {
	separator byte
	at        [columnCount]int // the index of each column, -1 if it is missing
	names     []string         // up to the last column that has a name
	width     int              // the number of cells, with the empty ones at the end
	// ignored has the indexes of the other columns, and whether each seems to name a user.
	ignored map[int]bool
}

func (t *Table) parseCSV(text string) error {
	h, in, err := t.findHeader(text)
	if err != nil {
		return err
	}
	t.likeExport = t.options.Names == Exact && h.separator == ',' && h.at[expiresColumn] >= 0
	for in.rest != "" {
		r := record{line: in.line}
		cells, err := in.next(h.separator)
		switch {
		case err != nil:
			t.problems.addf(&Row{Line: r.line}, "%v", err)
		case len(cells) == 0:
		case slices.EqualFunc(cells, h.names, strings.EqualFold): // the header of a file that was appended
		case len(cells) > len(h.names), h.splitsValue(in.cells):
			t.problems.addf(&Row{Line: r.line}, "the row has %d cells, but the header has %d; put text with %q in quotes, and write numbers without it",
				len(in.cells), h.width, h.separator)
		case len(cells) == 1 && h.separator == '|' && strings.Contains(cells[0], "-+-") && strings.Trim(cells[0], "-+") == "":
			return errors.New("it is a table with padded columns, not CSV; run psql with --csv")
		case len(cells) == 1 && len(in.cells) == 1:
			t.problems.addf(&Row{Line: r.line}, "the row has only one cell; separate cells with %q, as in the header", h.separator)
		default:
			h.fill(&r, in.cells)
			if err := t.readNames(&r, h, in.trimmed); err != nil {
				t.problems.addf(&Row{Line: r.line}, "%v", err)
			} else {
				t.add(&r)
			}
		}
	}
	return nil
}

// fill puts the cells of a row into a record.
func (h *header) fill(r *record, cells []string) {
	for column, at := range h.at {
		if r.has[column] = at >= 0; at >= 0 && at < len(cells) {
			r.cells[column] = cells[at]
		}
	}
	for at, namesUser := range h.ignored {
		if at < len(cells) {
			r.ignored.add(namesUser, cells[at])
		}
	}
}

// readNames replaces the cells of a record by the names that they stand for.
func (t *Table) readNames(r *record, h *header, trimmed []bool) (err error) {
	for _, column := range nameColumns {
		if at := h.at[column]; at >= 0 && at < len(trimmed) && err == nil {
			r.cells[column], err = t.readName(r.cells[column], trimmed[at], r.line)
		}
	}
	return err
}

// splitsValue reports whether a row is too long because its value is like 1,200. If the row ends with
// an empty cell, the 200 would pass for the cell of the next column.
func (h *header) splitsValue(cells []string) bool {
	at := h.at[valueColumn]
	return h.separator == ',' && len(cells) > h.width && ambiguousNumber.MatchString(cells[at]+","+cells[at+1])
}

// checkTitle adds a problem for each counter in the text above the header. Sorting a file puts
// counters there.
func (t *Table) checkTitle(h *header, title string) {
	for in := (&csvReader{rest: title, line: 1, names: t.options.Names}); in.rest != ""; {
		r := record{line: in.line}
		cells, _ := in.next(h.separator)
		h.fill(&r, cells)
		if _, err := parseValue(r.cells[valueColumn]); err == nil && r.cells[groupColumn] != "" && r.cells[keyColumn] != "" {
			t.problems.addf(&Row{Line: r.line}, "the row is above the header, but looks like a counter; move it below the header, or remove it")
		}
	}
}

// findHeader finds the first line that names the columns. That line also shows the separator. The
// reader is at the line after it.
func (t *Table) findHeader(text string) (*header, *csvReader, error) {
	all, titles := text, 0
	notFound := errors.New("no line at its beginning names the columns group, key and value; add a header such as: group,key,value")
	for line := 1; text != "" && titles <= TitleLinesMax; line++ {
		for _, separator := range []byte(",;\t|") {
			in := &csvReader{rest: text, line: line, names: t.options.Names}
			cells, _ := in.next(separator)
			h := &header{separator: separator, names: slices.Clone(cells), width: len(in.cells)}
			for column := range h.at {
				h.at[column] = slices.IndexFunc(cells, func(cell string) bool { return t.options.columnOf(cell) == column })
			}
			if missing := slices.Index(h.at[:expiresColumn], -1); missing >= 0 {
				if !slices.Contains(h.at[missing+1:expiresColumn], -1) {
					notFound = missingColumn(missing, line)
				}
				continue
			}
			if titles > 0 {
				t.notef("the header is in line %d; the text above it is ignored", line)
				t.checkTitle(h, all[:len(all)-len(text)])
			}
			if err := t.checkHeader(h); err != nil {
				return nil, nil, fmt.Errorf("line %d: %w", line, err)
			}
			return h, in, nil
		}
		var title string
		if title, text, _ = strings.Cut(text, "\n"); strings.Trim(title, ",;\t|\" ") != "" {
			titles++
		}
	}
	return nil, nil, notFound
}

// missingColumn returns the error for a header that lacks only one of the required columns.
func missingColumn(column, line int) error {
	advice := "add it, or give that name to the column that has it"
	if column == valueColumn {
		advice += "; for a like, the value is 1"
	}
	return fmt.Errorf("line %d: the column %q is missing; %s", line, columnNames[column], advice)
}

func (t *Table) checkHeader(h *header) error {
	if h.at[userColumn] < 0 && t.options.Users == RequireUsers {
		return errors.New(`the column "user" is missing; give that name to the column with the users`)
	}
	if h.separator != '\t' && t.options.Names == MySQL {
		return errors.New("the column names have no tabs between them, unlike those of mysql --batch; use --names exact")
	}
	h.ignored = map[int]bool{}
	for at, name := range h.names {
		switch column := t.options.columnOf(name); {
		case column >= 0 && h.at[column] != at:
			return fmt.Errorf("the column %s is there twice; remove one", hint.Shorten(name))
		case column >= 0, name == "":
		default:
			if err := checkIgnored(name); err != nil && h.at[expiresColumn] < 0 {
				return fmt.Errorf("the column %w", err)
			}
			t.noteIgnored("column", name)
			h.ignored[at] = likeUser.MatchString(name)
		}
	}
	return nil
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

// appendCSVHeader appends the first line. Excel needs a byte order mark to recognise UTF-8, but
// other programs stumble over it. So there is one only if a name needs it.
func appendCSVHeader(out []byte, rows []Row, users bool) []byte {
	beyondASCII := func(c rune) bool { return c > unicode.MaxASCII }
	if slices.ContainsFunc(rows, func(r Row) bool {
		return strings.ContainsFunc(r.Group, beyondASCII) || strings.ContainsFunc(r.Key, beyondASCII) || strings.ContainsFunc(r.User, beyondASCII)
	}) {
		out = append(out, textfile.Mark...)
	}
	if users {
		return append(out, "group,key,user,value,expires\n"...)
	}
	return append(out, "group,key,value,expires\n"...)
}

func appendCSVRow(out []byte, r *Row, users bool) []byte {
	names := []string{r.Group, r.Key, r.User}
	if !users {
		names = names[:2]
	}
	for _, name := range names {
		cell := markCell(name)
		if strings.ContainsAny(cell, `,;"`) {
			cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
		out = append(append(out, cell...), ',')
	}
	if r.Value >= 1e15 || r.Value <= -1e15 { // more than exactDigitsMax digits
		out = append(out, textMark...)
	}
	out = append(strconv.AppendInt(out, r.Value, 10), ',')
	if r.Expiry.Rule == counter.ExpireAt {
		out = append(out, r.Expiry.String()...)
	}
	return append(out, '\n')
}
