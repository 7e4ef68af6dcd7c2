package opjson

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"
	"strings"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// A Decoder decodes the JSON in its buffer token by token, without reflection. Each field is checked
// where it is read, so that the error names it. jsontext refuses invalid UTF-8 and duplicate names.
// Deep nesting is harmless, because the decoder descends only into values of the expected type.
//
// The methods in this file know JSON only.
type Decoder struct {
	bytes.Buffer
	json     jsontext.Decoder
	unquoted []byte            // scratch buffer for unquote
	counters []counter.Counter // always empty; countersField allocates from its capacity
}

// ExpectCounters makes the next count counters share one allocation. 0 frees it.
func (d *Decoder) ExpectCounters(count int) { d.counters = make([]counter.Counter, 0, count) }

// PeekKind returns the kind of the next token.
func (d *Decoder) PeekKind() jsontext.Kind { return d.json.PeekKind() }

// Object reads the body as one JSON object with nothing after it. It calls field with each
// field's name, and field reads the value. The name is valid until the value is read.
func (d *Decoder) Object(field func(name []byte) *counter.Error) *counter.Error {
	d.json.Reset(&d.Buffer)
	return d.object(field)
}

// Envelope is like Object for a body whose parts are read with Raw and decoded later. It allows
// duplicate names and invalid UTF-8, so that they fail only their part.
func (d *Decoder) Envelope(field func(name []byte) *counter.Error) *counter.Error {
	d.json.Reset(&d.Buffer, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return d.object(field)
}

// Raw reads the next value, and returns its text. The text is valid until the next read.
func (d *Decoder) Raw() ([]byte, *counter.Error) {
	text, err := d.json.ReadValue()
	return text, SyntaxError(err)
}

func (d *Decoder) object(field func(name []byte) *counter.Error) *counter.Error {
	if err := d.Fields("", "the body", field); err != nil {
		return err
	}
	if _, err := d.json.ReadToken(); err != io.EOF {
		return counter.Errorf(counter.InvalidRequest, "something follows the JSON object, at byte %d; send one object", d.json.InputOffset())
	}
	return nil
}

// Fields reads the next value, which must be an object, and calls field for each of its fields. The
// argument what names the object in errors; it defaults to param.
func (d *Decoder) Fields(param, what string, field func(name []byte) *counter.Error) *counter.Error {
	if err := d.enter('{', param, what, "an object"); err != nil {
		return err
	}
	for {
		if d.json.PeekKind() != '"' {
			return d.skipToken() // the end of the object, or a syntax error
		}
		name, err := d.unquote()
		if err != nil {
			return err
		}
		if err := field(name); err != nil {
			return err
		}
	}
}

// Elements reads the next value, which must be an array, and calls element for
// each of its elements.
func (d *Decoder) Elements(param string, element func(index int) *counter.Error) *counter.Error {
	if err := d.enter('[', param, "", "an array"); err != nil {
		return err
	}
	for index := 0; d.json.PeekKind() != ']'; index++ {
		if d.json.PeekKind() == 0 {
			return d.skipToken()
		}
		if err := element(index); err != nil {
			return err
		}
	}
	return d.skipToken()
}

// enter reads the token that begins an object or an array.
func (d *Decoder) enter(begin jsontext.Kind, param, what, wanted string) *counter.Error {
	if d.json.PeekKind() != begin {
		return d.wrongKind(counter.InvalidRequest, param, cmp.Or(what, hint.Shorten(param)), wanted)
	}
	return d.skipToken()
}

// wrongKind returns the error for a next value that is malformed, or not of the wanted kind.
func (d *Decoder) wrongKind(code counter.Code, param, what, wanted string) *counter.Error {
	kind, isValue := kindNames[d.json.PeekKind()]
	if !isValue {
		return d.skipToken()
	}
	// Many libraries write null for an unset field. A value in its place would change the request.
	if parent, _ := d.json.StackIndex(d.json.StackDepth()); parent == '{' && d.json.PeekKind() == 'n' {
		wanted += ", or leave it out if it is optional"
	}
	return counter.Errorf(code, "%s is %s; send %s", what, kind, wanted).WithParam(param)
}

// unquote reads the next value, which is a string. The result is valid until the next read.
func (d *Decoder) unquote() ([]byte, *counter.Error) {
	raw, err := d.json.ReadValue()
	if err != nil {
		return nil, SyntaxError(err)
	}
	inner := raw[1 : len(raw)-1]
	if !slices.Contains(inner, '\\') {
		return inner, nil
	}
	d.unquoted, err = jsontext.AppendUnquote(d.unquoted[:0], raw)
	return d.unquoted, SyntaxError(err)
}

// Text reads a field that is a string.
func (d *Decoder) Text(param string) (string, *counter.Error) {
	if d.json.PeekKind() != '"' {
		return "", d.wrongKind(counter.InvalidRequest, param, hint.Shorten(param), "a string")
	}
	text, err := d.unquote()
	return string(text), err
}

// Boolean reads a field that is true or false.
func (d *Decoder) Boolean(param string) (bool, *counter.Error) {
	kind := d.json.PeekKind()
	if kind != 't' && kind != 'f' {
		return false, d.wrongKind(counter.InvalidRequest, param, hint.Shorten(param), "true or false")
	}
	return kind == 't', d.skipToken()
}

// Value reads a counter's value: a JSON number in plain decimal, or a string with
// one. It parses the digits as they were sent, so nothing is rounded. The error
// for an invalid value names the field by its path.
func (d *Decoder) Value(path ...string) (int64, *counter.Error) {
	var digits []byte
	switch d.json.PeekKind() {
	case '0':
		raw, err := d.json.ReadValue()
		if err != nil {
			return 0, SyntaxError(err)
		}
		digits = raw
	case '"':
		text, err := d.unquote()
		if err != nil {
			return 0, err
		}
		digits = text
	default:
		return 0, d.wrongKind(counter.InvalidValue, fieldPath(path), "a value", `a whole number such as 7, -7 or "7"`)
	}
	value, err := counter.ParseValue(string(digits))
	if err != nil {
		return 0, err.WithParam(fieldPath(path))
	}
	return value, nil
}

func fieldPath(names []string) string { return hint.Printable(strings.Join(names, ".")) }

// skipToken reads the next token, or returns the syntax error at which PeekKind stopped.
func (d *Decoder) skipToken() *counter.Error {
	_, err := d.json.ReadToken()
	return SyntaxError(err)
}

// SyntaxError describes what is wrong with the JSON. It returns nil if err is nil.
func SyntaxError(err error) *counter.Error {
	if err == nil {
		return nil
	}
	syntactic, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return counter.Errorf(counter.InvalidRequest, "the JSON ends too early; send all of it")
	case !ok:
		return counter.Errorf(counter.InvalidRequest, "the body is not JSON")
	case errors.Is(err, jsontext.ErrDuplicateName):
		name := syntactic.JSONPointer.LastToken()
		return counter.Errorf(counter.InvalidRequest, "the name %s is given twice in one object; give it once", hint.Shorten(name)).WithParam(hint.Printable(name))
	}
	return counter.Errorf(counter.InvalidRequest, "the body is not JSON: %v, at byte %d", syntactic.Err, syntactic.ByteOffset)
}

// UnknownField returns the error for a field that the object does not have.
func UnknownField(name []byte, known ...string) *counter.Error {
	text := string(name)
	if text == "once" { // the clients have it as an option
		return counter.Errorf(counter.InvalidRequest, `unknown field "once"; it is an operation of a batch, such as {"op":"once","group":"show","id":"payment-17","ttl":"72h"}`).WithParam(text)
	}
	return counter.Errorf(counter.InvalidRequest, "unknown field %s; %s", hint.Shorten(text), hint.Suggest(text, known)).WithParam(hint.Printable(text))
}

// MissingField returns the error for an object without a required field.
func MissingField(name string) *counter.Error {
	return counter.Errorf(counter.InvalidRequest, "the field %q is missing", name).WithParam(name)
}

// kindNames has the kinds of tokens with which a value begins.
var kindNames = map[jsontext.Kind]string{
	'n': "null", 't': "a boolean", 'f': "a boolean", '"': "a string", '0': "a number", '{': "an object", '[': "an array",
}
