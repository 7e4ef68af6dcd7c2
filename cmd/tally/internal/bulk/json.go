package bulk

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"tally/counter"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/textfile"
)

// ignoredShownMax is how many unknown fields get a note.
const ignoredShownMax = 20

// emptyRow is all that an export of no counters has. An import refuses an empty file, because a
// program that fails leaves one.
const emptyRow = "{}"

// allowRepeats leaves repeated names to the import, whose errors say more.
var allowRepeats = jsontext.AllowDuplicateNames(true)

// jsonReader reads objects, each of which is a row.
type jsonReader struct {
	table   *Table
	line    bytes.Buffer
	decoder jsontext.Decoder
	ignored []string // the first unknown fields
	found   []bool   // for each of Options.columns, whether any line has it
}

func (t *Table) parseJSONLines(text string) error {
	in := jsonReader{table: t, found: make([]bool, len(t.options.columns))}
	number, r := 0, t.options.newRecord()
	for line := range strings.Lines(text) {
		number++
		if line = strings.TrimSpace(strings.TrimPrefix(line, textfile.Mark)); line != "" && len(t.rows) <= RowsMax {
			in.add(line, r, position{Line: number})
		}
	}
	return in.checkFound()
}

// parseJSONEntries reads an array of rows, or an object that maps names to counts or to rows.
func (t *Table) parseJSONEntries(text string) error {
	in := jsonReader{table: t, found: make([]bool, len(t.options.columns))}
	all, r := jsontext.NewDecoder(strings.NewReader(text), allowRepeats), t.options.newRecord()
	fields := append(strings.Split(t.options.Header, ","), fixedColumns[valueColumn].name)
	_, err := all.ReadToken()
	for at := (position{Line: 1, isEntry: true}); err == nil && all.PeekKind() != ']' && all.PeekKind() != '}' && len(t.rows) <= RowsMax; at.Line++ {
		var entry jsontext.Value
		entry, err = all.ReadValue()
		row := string(entry)
		if err == nil && text[0] == '{' {
			entry, err = all.ReadValue()
			row = rowOfMember(fields, row, string(entry))
		}
		if err == nil {
			in.add(row, r, at)
		}
	}
	if err == nil {
		_, err = all.ReadToken()
	}
	if err == nil && all.InputOffset() < int64(len(text)) {
		err = errors.New("text follows it")
	}
	if err != nil {
		return fmt.Errorf("it is not one valid JSON array or object: %w; check the program that wrote it, and pass no --header for JSON Lines", err)
	}
	return in.checkFound()
}

// rowOfMember returns an object with a member's name in the first of the fields. The member's value is in
// the second field, unless it is an object, whose own fields then follow.
func rowOfMember(fields []string, name, value string) string {
	rest, isObject := strings.CutPrefix(value, "{")
	if !isObject {
		rest = strconv.Quote(fields[1]) + ":" + value + "}"
	}
	if strings.TrimSpace(rest) != "}" {
		rest = "," + rest
	}
	return "{" + strconv.Quote(fields[0]) + ":" + name + rest
}

// add adds the rows of an object to the table, or its problems.
func (in *jsonReader) add(object string, r *record, at position) {
	if object == emptyRow {
		return
	}
	at.source = object
	r.reset(at)
	err := in.read(object, r)
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		err = fmt.Errorf("invalid JSON: %w; write one whole object on each line", syntax.Err)
	} else if in.table.skips(r) {
		return
	}
	if err != nil {
		in.table.problems.addf(&Row{position: at}, "%v", err)
		return
	}
	in.table.add(r)
}

// checkFound returns an error if no line has a required field. With a layout, a line without a count
// sets no counter, so a misspelled field would otherwise import nothing.
func (in *jsonReader) checkFound() error {
	options := &in.table.options
	var missing, present []string
	for i, c := range options.columns {
		if in.found[i] {
			present = append(present, c.name)
		} else if !c.optional {
			missing = append(missing, c.name)
		}
	}
	present = append(present, in.ignored...)
	if len(missing) == 0 || len(present) == 0 || options.Layout == nil && len(in.ignored) == 0 {
		return nil
	}
	advice := "In --group, --counter and --user-column, name the fields as the file does. If the rows are in a nested array, save only that array."
	if options.Layout == nil {
		advice = "Rename the fields. If the file has a field for each count, name the fields like this: " + layoutExample
	}
	advice += "\nIf the file is one object that maps names to counts or to objects, say what to call them, as in --header page,views --group 'page:{page}' --counter views=views"
	return fmt.Errorf("no line has %s; the file has the fields %s\n%s", listNames(missing), listNames(present), advice)
}

func (in *jsonReader) read(line string, r *record) error {
	notOneObject := errors.New(`want one object, such as {"group":"room","key":"likes","value":7}`)
	if line[0] != '{' {
		return notOneObject
	}
	in.line.Reset()
	in.line.WriteString(line)
	in.decoder.Reset(&in.line, allowRepeats)
	_, err := in.decoder.ReadToken()
	var misnamed, repeated error
	for err == nil {
		var name jsontext.Token
		if name, err = in.decoder.ReadToken(); err != nil || name.Kind() == '}' {
			break
		}
		column := in.table.options.columnOf(name.String())
		if column < 0 || in.table.options.columns[column].onlySkips {
			misnamed = errors.Join(misnamed, in.ignore(name.String()))
		}
		switch {
		case column < 0:
			err = in.decoder.SkipValue()
		case r.has[column]:
			repeated = fmt.Errorf("the field %q is there twice; remove or rename one", in.table.options.columns[column].name)
			err = in.decoder.SkipValue()
		default:
			err = in.readField(column, r)
		}
	}
	if err := cmp.Or(err, repeated); err != nil {
		return err
	}
	if _, err := in.decoder.ReadToken(); err != io.EOF {
		return notOneObject
	}
	if in.table.options.Layout != nil { // a missing field is like an empty cell
		return nil
	}
	for i, c := range fixedColumns {
		if !r.has[i] && !c.optional {
			return fmt.Errorf("the field %q is missing", c.name)
		}
	}
	if !r.has[userColumn] && in.table.options.Users == RequireUsers {
		return fmt.Errorf("the field %q is missing; write null if the row sets the counter itself, or name another field in --user-column", in.table.options.columns[userColumn].name)
	}
	if misnamed != nil && !r.has[expiresColumn] {
		return fmt.Errorf("the field %w", misnamed)
	}
	return nil
}

func (in *jsonReader) readField(column int, r *record) error {
	c := in.table.options.columns[column]
	in.found[column] = true
	if kind := in.decoder.PeekKind(); c.onlySkips && (kind == '{' || kind == '[') {
		value, err := in.decoder.ReadValue()
		r.cells[column], r.has[column] = string(value), true
		return err
	}
	token, err := in.decoder.ReadToken()
	switch kind := token.Kind(); {
	case err != nil:
		return err
	case kind == '0' && c.hasNames && roundedNumber.MatchString(token.String()):
		return fmt.Errorf("the field %q is the rounded number %s, so digits are lost; write IDs as strings", c.name, hint.Shorten(token.String()))
	case kind == '"', kind == '0', (kind == 't' || kind == 'f') && !c.hasNames:
		r.cells[column] = token.String() // of a number, the digits as they are written
		if kind == '0' && c.hasNames {
			in.table.checkFormatted(r.cells[column], r.position)
		} else if kind == '0' && c.hasCounts && ambiguousNumber.MatchString(r.cells[column]) {
			r.cells[column] += "0" // in JSON, 2.000 is 2
		}
	case kind != 'n' && c == fixedColumns[userColumn]:
		return errors.New(`the field "user" must be a string or a number; to ignore it, pass --contributions=false`)
	case kind != 'n':
		return fmt.Errorf("the field %q must be a string or a number", c.name)
	}
	r.has[column] = true
	return nil
}

func (in *jsonReader) ignore(name string) error {
	if len(in.ignored) < ignoredShownMax && !slices.Contains(in.ignored, name) {
		in.ignored = append(in.ignored, name)
		in.table.noteIgnored("field", name)
	}
	return in.table.options.checkIgnored(name)
}

func appendJSONRow(out []byte, r *Row, users bool) []byte {
	out, _ = jsontext.AppendQuote(append(out, `{"group":`...), r.Group) // names are valid UTF-8
	out, _ = jsontext.AppendQuote(append(out, `,"key":`...), r.Key)
	if r.User != "" {
		out, _ = jsontext.AppendQuote(append(out, `,"user":`...), r.User)
	} else if users {
		out = append(out, `,"user":null`...)
	}
	out = append(out, `,"value":`...)
	if r.Value >= 1<<53 || r.Value <= -1<<53 { // JavaScript and jq would round a number
		out = strconv.AppendQuote(out, strconv.FormatInt(r.Value, 10))
	} else {
		out = strconv.AppendInt(out, r.Value, 10)
	}
	if r.Expiry.Rule != counter.ExpireAt {
		return append(out, `,"expires":null}`+"\n"...)
	}
	return append(strconv.AppendQuote(append(out, `,"expires":`...), r.Expiry.String()), "}\n"...)
}
