package bulk

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tally/internal/encoding/hint"
)

// TitleLinesMax is how many lines with text may come before the header.
const TitleLinesMax = 20

// header describes the rows of a CSV file.
type header struct {
	line      int // 0 for Options.Header
	separator byte
	at        []int    // the index of each of Options.columns, -1 if it is missing
	missing   []string // the required ones among these
	names     []string // up to the last column that has a name
	width     int      // the number of cells, with the empty ones at the end
	exported  bool     // see isExportHeader
}

// readHeader takes the next row for a header.
func (o *Options) readHeader(in *csvReader, separator byte) *header {
	h := &header{line: in.line, separator: separator, exported: isExportHeader(in.rest)}
	cells, _ := in.next(separator)
	h.names, h.width = slices.Clone(cells), len(in.cells)
	for i, c := range o.columns {
		at := slices.IndexFunc(cells, func(cell string) bool { return o.columnOf(cell) == i })
		if h.at = append(h.at, at); at < 0 && !c.optional {
			h.missing = append(h.missing, c.name)
		}
	}
	return h
}

// findHeader finds the first line that names the columns. That line also shows the separator. The
// reader is at the line after it.
func (t *Table) findHeader(text string) (*header, *csvReader, error) {
	if t.options.Header != "" {
		return t.givenHeader(text)
	}
	all, titles := text, 0
	var closest *header
	for line := 1; text != "" && titles <= TitleLinesMax; line++ {
		for _, separator := range []byte(",;\t|") {
			in := &csvReader{rest: text, line: line, names: t.options.Names}
			h := t.options.readHeader(in, separator)
			if len(h.missing) > 0 {
				if closest == nil || h.isCloserThan(closest) {
					closest = h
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
	return nil, nil, t.options.unknownHeader(closest)
}

// givenHeader is findHeader for a file without a header. Its separator is the one that splits the most of
// its first rows into the columns of Options.Header. In a tie, it is the one that names have least often.
func (t *Table) givenHeader(text string) (*header, *csvReader, error) {
	h, most := t.options.readHeader(&csvReader{rest: t.options.Header}, ','), 0
	if len(h.missing) > 0 {
		return nil, nil, fmt.Errorf("--header lacks %s; name every column of the file in it, and use those names in the other flags, as in "+
			"--header page,views --group 'page:{page}' --counter views=views", listNames(h.missing))
	}
	for _, separator := range []byte("\t|;,") {
		in, fitting := &csvReader{rest: text, names: t.options.Names}, 0
		for range 100 {
			if _, err := in.next(separator); err == nil && len(in.cells) == h.width {
				fitting++
			}
		}
		if fitting > most {
			h.separator, most = separator, fitting
		}
	}
	if most == 0 {
		return nil, nil, fmt.Errorf("--header has %d columns, unlike the rows of the file; name every column, also those that are not imported", h.width)
	}
	return h, &csvReader{rest: text, line: 1, names: t.options.Names}, t.checkHeader(h)
}

// isCloserThan reports whether h is more likely than an earlier line to be meant as the header.
func (h *header) isCloserThan(earlier *header) bool {
	if len(h.missing) != len(earlier.missing) {
		return len(h.missing) < len(earlier.missing)
	}
	return len(h.names) > len(earlier.names)
}

// unknownHeader returns the error for a file without a header. h is the line that comes closest.
func (o *Options) unknownHeader(h *header) error {
	cause, advice := "no line at its beginning names the columns "+listNames(h.missing), "add a header such as: group,key,value"
	if len(h.missing) == 1 {
		cause, advice = fmt.Sprintf("the column %s is missing", hint.Shorten(h.missing[0])), "add the column, or give its name to the column that has it"
	}
	if h.missing[0] == fixedColumns[valueColumn].name {
		advice += "; for a like, the value is 1"
	}
	if slices.Contains(h.missing, DefaultUserColumn) {
		cause += "; --user-column names another column with the users"
	}
	if found := listNames(h.names); found != "" {
		cause += fmt.Sprintf("; line %d has the columns %s", h.line, found)
	}
	cause += "\nIf the file has no header, name its columns in their order, as in --header page,views"
	if o.Layout != nil {
		return errors.New(cause + "\nIn --group, --counter and --skip, name the columns as the header does.")
	}
	return fmt.Errorf("%s\nIf the file has a row for each counter, %s\nIf it has a column for each count, name the columns like this: %s",
		cause, advice, layoutExample)
}

func (t *Table) checkHeader(h *header) error {
	fixed := t.options.Layout == nil
	if fixed && h.at[userColumn] < 0 && t.options.Users == RequireUsers {
		return fmt.Errorf("the column %s is missing; name the column with the users in --user-column", hint.Shorten(t.options.columns[userColumn].name))
	}
	if h.separator != '\t' && t.options.Names == MySQL {
		return errors.New("the column names have no tabs between them, unlike those of mysql --batch; use --names exact")
	}
	for at, name := range h.names {
		switch column := t.options.columnOf(name); {
		case column >= 0 && h.at[column] != at:
			return fmt.Errorf("the column %s is there twice; remove or rename one", hint.Shorten(name))
		case column >= 0 && !t.options.columns[column].onlySkips, name == "":
		default:
			if err := t.options.checkIgnored(name); err != nil && (t.options.Layout != nil || h.at[expiresColumn] < 0) {
				return fmt.Errorf("the column %w", err)
			}
			t.noteIgnored("column", name)
		}
	}
	return nil
}

// checkTitle adds a problem for each counter in the text above the header. Sorting a file puts
// counters there.
func (t *Table) checkTitle(h *header, title string) {
	r := t.options.newRecord()
	for in := (&csvReader{rest: title, line: 1, names: t.options.Names}); in.rest != ""; {
		r.reset(position{Line: in.line})
		cells, _ := in.next(h.separator)
		h.fill(r, cells)
		named, counted := true, false
		for i, c := range t.options.columns {
			_, err := parseValue(r.cells[i], true)
			named = named && (!c.hasNames || c.optional || r.cells[i] != "")
			counted = counted || c.hasCounts && err == nil
		}
		if named && counted {
			t.problems.addf(&Row{position: r.position}, "the row is above the header, but looks like a counter; move it below the header, or remove it")
		}
	}
}

// fill puts the cells of a row into a record.
func (h *header) fill(r *record, cells []string) {
	for column, at := range h.at {
		if r.has[column] = at >= 0; at >= 0 && at < len(cells) {
			r.cells[column] = cells[at]
		}
	}
}
