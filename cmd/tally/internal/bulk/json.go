package bulk

import (
	"bytes"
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

func (t *Table) parseJSONArray(text string) error {
	in := jsonReader{table: t, found: make([]bool, len(t.options.columns))}
	// The reader of each object reports a repeated name, with its position.
	array, r := jsontext.NewDecoder(strings.NewReader(text), jsontext.AllowDuplicateNames(true)), t.options.newRecord()
	_, err := array.ReadToken()
	for at := (position{1, true}); err == nil && array.PeekKind() != ']' && len(t.rows) <= RowsMax; at.Line++ {
		var object jsontext.Value
		if object, err = array.ReadValue(); err == nil {
			in.add(string(object), r, at)
		}
	}
	if err == nil {
		_, err = array.ReadToken()
	}
	if err == nil && array.InputOffset() < int64(len(text)) {
		err = errors.New("text follows the array")
	}
	if err != nil {
		return fmt.Errorf("it is not one valid JSON array: %w; check the program that wrote it", err)
	}
	return in.checkFound()
}

// add adds the rows of an object to the table, or its problems.
func (in *jsonReader) add(object string, r *record, at position) {
	if object == emptyRow {
		return
	}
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
	return fmt.Errorf("no line has %s; the file has the fields %s\n%s", listNames(missing), listNames(present), advice)
}

func (in *jsonReader) read(line string, r *record) error {
	notOneObject := errors.New(`want one object, such as {"group":"room","key":"likes","value":7}`)
	if line[0] != '{' {
		return notOneObject
	}
	in.line.Reset()
	in.line.WriteString(line)
	in.decoder.Reset(&in.line)
	_, err := in.decoder.ReadToken()
	var misnamed error
	for err == nil {
		var name jsontext.Token
		if name, err = in.decoder.ReadToken(); err != nil || name.Kind() == '}' {
			break
		}
		label := Label{Column: name.String()}
		if column := in.table.options.columnOf(label.Column); column >= 0 {
			err = in.readField(column, r)
			label.Text = r.cells[column]
		} else {
			misnamed = errors.Join(misnamed, in.ignore(label.Column))
			label.Text, err = in.readText()
		}
		if in.table.options.needsLabels() {
			r.labels = append(r.labels, label)
		}
	}
	if err != nil {
		return err
	}
	if _, err := in.decoder.ReadToken(); err != io.EOF {
		return notOneObject
	}
	if in.table.options.Layout != nil { // a missing field is like an empty cell
		for i, c := range in.table.options.columns {
			if !r.has[i] {
				r.labels = append(r.labels, Label{Column: c.name})
			}
		}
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
	token, err := in.decoder.ReadToken()
	switch kind := token.Kind(); {
	case err != nil:
		return err
	case r.has[column]:
		return fmt.Errorf("the field %q is there twice; remove one", c.name)
	case kind == '0' && c.hasNames && roundedNumber.MatchString(token.String()):
		return fmt.Errorf("the field %q is the rounded number %s, so digits are lost; write IDs as strings", c.name, hint.Shorten(token.String()))
	case kind == '"', kind == '0':
		r.cells[column] = token.String() // of a number, the digits as they are written
		if kind == '0' && c.hasNames {
			in.table.checkFormatted(r.cells[column], r.position)
		} else if kind == '0' && ambiguousNumber.MatchString(r.cells[column]) {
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

// readText reads the value of an ignored field. It returns "" for null.
func (in *jsonReader) readText() (string, error) {
	if kind := in.decoder.PeekKind(); kind == '{' || kind == '[' || kind == 'n' || !in.table.options.needsLabels() {
		return "", in.decoder.SkipValue()
	}
	token, err := in.decoder.ReadToken()
	if err != nil {
		return "", err
	}
	return token.String(), nil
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
