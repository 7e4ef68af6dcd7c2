package decode

import (
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"tally/counter"
	"tally/internal/hint"
)

// The JSON of requests is decoded token by token, without reflection. Each field is checked where
// it is read, so that the error names it. jsontext refuses invalid UTF-8 and duplicate names. Deep
// nesting is harmless, because the decoder descends only into values of the expected type.
//
// The methods here know JSON only. What a request must contain is in
// change.go and cluster.go, and in the packages watching and original.

// Object reads the body as one JSON object with nothing after it. It calls field with each
// field's name, and field reads the value. The name is valid until the value is read.
func (b *Body) Object(field func(name []byte) *counter.Error) *counter.Error {
	b.json.Reset(&b.Buffer)
	if err := b.Fields("", "the body", field); err != nil {
		return err
	}
	if _, err := b.json.ReadToken(); err != io.EOF {
		return counter.Errorf(counter.InvalidRequest, "something follows the JSON object, at byte %d; send one object", b.json.InputOffset())
	}
	return nil
}

// Fields reads the next value, which must be an object, and calls field for each of its fields. The
// argument what names the object in errors; it defaults to param.
func (b *Body) Fields(param, what string, field func(name []byte) *counter.Error) *counter.Error {
	if err := b.enter('{', param, what, "object"); err != nil {
		return err
	}
	for {
		switch b.json.PeekKind() {
		case '}':
			_, err := b.json.ReadToken()
			return syntaxError(err)
		case '"':
			name, err := b.unquote()
			if err != nil {
				return err
			}
			if err := field(name); err != nil {
				return err
			}
		default:
			return b.malformed()
		}
	}
}

// Elements reads the next value, which must be an array, and calls element for
// each of its elements.
func (b *Body) Elements(param string, element func(index int) *counter.Error) *counter.Error {
	if err := b.enter('[', param, "", "array"); err != nil {
		return err
	}
	for index := 0; b.json.PeekKind() != ']'; index++ {
		if b.json.PeekKind() == 0 {
			return b.malformed()
		}
		if err := element(index); err != nil {
			return err
		}
	}
	_, err := b.json.ReadToken()
	return syntaxError(err)
}

// enter reads the token that begins an object or an array.
func (b *Body) enter(begin jsontext.Kind, param, what, wanted string) *counter.Error {
	switch kind := b.json.PeekKind(); kind {
	case begin:
		_, err := b.json.ReadToken()
		return syntaxError(err)
	case 0, '}', ']':
		return b.malformed()
	default:
		if what == "" {
			what = hint.Shorten(param)
		}
		return counter.Errorf(counter.InvalidRequest, "%s is %s; send an %s", what, kindName(kind), wanted).WithParam(param)
	}
}

// unquote reads the next value, which is a string. The result is valid until the next read.
func (b *Body) unquote() ([]byte, *counter.Error) {
	raw, err := b.json.ReadValue()
	if err != nil {
		return nil, syntaxError(err)
	}
	inner := raw[1 : len(raw)-1]
	if !slices.Contains(inner, '\\') {
		return inner, nil
	}
	b.unquoted, err = jsontext.AppendUnquote(b.unquoted[:0], raw)
	return b.unquoted, syntaxError(err)
}

// Text reads a field that is a string.
func (b *Body) Text(param string) (string, *counter.Error) {
	switch kind := b.json.PeekKind(); kind {
	case '"':
		text, err := b.unquote()
		return string(text), err
	case 0, '}', ']':
		return "", b.malformed()
	default:
		return "", counter.Errorf(counter.InvalidRequest, "%s is %s; send a string", hint.Shorten(param), kindName(kind)).WithParam(param)
	}
}

// boolean reads a field that is true or false.
func (b *Body) boolean(param string) (bool, *counter.Error) {
	switch kind := b.json.PeekKind(); kind {
	case 't', 'f':
		_, err := b.json.ReadToken()
		return kind == 't', syntaxError(err)
	case 0, '}', ']':
		return false, b.malformed()
	default:
		return false, counter.Errorf(counter.InvalidRequest, "%s is %s; send true or false", hint.Shorten(param), kindName(kind)).WithParam(param)
	}
}

// Value reads a counter's value: a JSON number in plain decimal, or a string with
// one. It parses the digits as they were sent, so nothing is rounded. The error
// for an invalid value names the field by its path.
func (b *Body) Value(path ...string) (int64, *counter.Error) {
	var digits []byte
	switch kind := b.json.PeekKind(); kind {
	case '0':
		raw, err := b.json.ReadValue()
		if err != nil {
			return 0, syntaxError(err)
		}
		digits = raw
	case '"':
		text, err := b.unquote()
		if err != nil {
			return 0, err
		}
		digits = text
	case 0, '}', ']':
		return 0, b.malformed()
	default:
		return 0, counter.Errorf(counter.InvalidValue, "a value is %s; send a whole number such as 7, -7 or \"7\"", kindName(kind)).WithParam(fieldPath(path))
	}
	value, err := counter.ParseValue(string(digits))
	if err != nil {
		return 0, err.WithParam(fieldPath(path))
	}
	return value, nil
}

func fieldPath(names []string) string { return hint.Printable(strings.Join(names, ".")) }

// malformed returns the syntax error at which PeekKind stopped.
func (b *Body) malformed() *counter.Error {
	_, err := b.json.ReadToken()
	return syntaxError(err)
}

// syntaxError describes what is wrong with the JSON. It returns nil if err is nil.
func syntaxError(err error) *counter.Error {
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
	return counter.Errorf(counter.InvalidRequest, "unknown field %s; %s", hint.Shorten(text), hint.Suggest(text, known)).WithParam(hint.Printable(text))
}

// MissingField returns the error for an object without a required field.
func MissingField(name string) *counter.Error {
	return counter.Errorf(counter.InvalidRequest, "the field %q is missing", name).WithParam(name)
}

func kindName(kind jsontext.Kind) string {
	switch kind {
	case 'n':
		return "null"
	case 't', 'f':
		return "a boolean"
	case '"':
		return "a string"
	case '0':
		return "a number"
	case '{':
		return "an object"
	}
	return "an array"
}
