package result

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/big"
	"slices"
	"strconv"
	"time"
)

// fieldsMax is far above the fields of any response, and the counters of a group. It bounds the search
// for duplicate names.
const fieldsMax = 1000

// reader reads JSON values in order. Each method consumes one whole value, even an unexpected one, so
// that the values after it can still be read.
type reader struct {
	body    []byte
	decoder *jsontext.Decoder
	// broken is the first syntax error. Nothing can be read after it.
	broken error
	// unexpected is the first value of the current result that is valid JSON, but has the wrong form.
	unexpected error
}

func newReader(body []byte) *reader {
	// The decoder would stop at a duplicate name, so the method fields looks for them instead.
	return &reader{body: body, decoder: jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true))}
}

// end returns an error unless the body was exactly one JSON value.
func (r *reader) end() error {
	if r.broken != nil {
		return r.broken
	}
	if _, err := r.decoder.ReadToken(); err != io.EOF {
		return errors.New("something follows the JSON value")
	}
	return nil
}

func (r *reader) refuse(text []byte, wanted string) {
	if r.unexpected == nil {
		r.unexpected = fmt.Errorf("%.40q is not %s", text, wanted)
	}
}

func (r *reader) peek() jsontext.Kind {
	if r.broken != nil {
		return jsontext.KindInvalid
	}
	return r.decoder.PeekKind()
}

// raw returns the text of the next value as a part of the body, or nil after a syntax error.
func (r *reader) raw() []byte {
	if r.broken != nil {
		return nil
	}
	text, err := r.decoder.ReadValue()
	if err != nil {
		r.broken = err
		return nil
	}
	end := int(r.decoder.InputOffset())
	return r.body[end-len(text) : end]
}

// any is raw for a value that is not decoded here.
func (r *reader) any() []byte {
	nests := r.peek() == '{' || r.peek() == '['
	text := r.raw()
	if nests && !jsontext.Value(text).IsValid() {
		r.refuse(text, "free of duplicate names")
	}
	return text
}

// delimiter consumes the next token if it is the wanted bracket or brace.
func (r *reader) delimiter(wanted jsontext.Kind) bool {
	if r.peek() != wanted {
		return false
	}
	_, r.broken = r.decoder.ReadToken()
	return true
}

// fields yields the names in an object. The loop must read each value, and must not stop early.
func (r *reader) fields() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if !r.delimiter('{') {
			r.refuse(r.raw(), "an object")
			return
		}
		seen := make([][]byte, 0, 8)
		for r.broken == nil && !r.delimiter('}') {
			name := r.unquoted()
			if len(seen) == fieldsMax || slices.ContainsFunc(seen, func(other []byte) bool { return bytes.Equal(other, name) }) {
				r.refuse(name, "a new name in an object of a reasonable size")
			} else {
				seen = append(seen, name)
			}
			yield(name)
		}
	}
}

// elements yields once for each element of an array, with the same rules as fields.
func (r *reader) elements() func(yield func() bool) {
	return func(yield func() bool) {
		if !r.delimiter('[') {
			r.refuse(r.raw(), "an array")
			return
		}
		for r.broken == nil && !r.delimiter(']') {
			yield()
		}
	}
}

// unquoted returns the content of a string, which can be a part of the body.
func (r *reader) unquoted() []byte {
	text := r.raw()
	if len(text) == 0 || text[0] != '"' {
		r.refuse(text, "a string")
		return nil
	}
	if bytes.IndexByte(text, '\\') < 0 {
		return text[1 : len(text)-1]
	}
	content, _ := jsontext.AppendUnquote(nil, text) // the decoder has validated it
	return content
}

func (r *reader) string() string { return string(r.unquoted()) }

func (r *reader) bool() bool {
	text := r.raw()
	if string(text) != "true" && string(text) != "false" {
		r.refuse(text, "true or false")
	}
	return string(text) == "true"
}

// signed reads a whole number that fits into so many bits. 0 bits stand for an int.
func (r *reader) signed(bits int) int64 {
	text := r.raw()
	value, err := strconv.ParseInt(string(text), 10, bits)
	if err != nil {
		r.refuse(text, "a whole number in range")
	}
	return value
}

func (r *reader) int() int     { return int(r.signed(0)) }
func (r *reader) int64() int64 { return r.signed(64) }

func (r *reader) unsigned(bits int) uint64 {
	text := r.raw()
	value, err := strconv.ParseUint(string(text), 10, bits)
	if err != nil {
		r.refuse(text, "a natural number in range")
	}
	return value
}

func (r *reader) bigInt() *big.Int {
	text := r.raw()
	value, ok := new(big.Int).SetString(string(text), 10)
	if !ok {
		r.refuse(text, "a whole number")
	}
	return value
}

// timeMs reads an RFC 3339 time as Unix milliseconds.
func (r *reader) timeMs() int64 {
	var at time.Time
	text := r.unquoted()
	if err := at.UnmarshalText(text); err != nil {
		r.refuse(text, "a time")
	}
	return at.UnixMilli()
}
