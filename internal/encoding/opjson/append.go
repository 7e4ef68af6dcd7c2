// Package opjson is the JSON of operations and their outcomes, for the server, the Go client and the
// command line. Other JSON of the HTTP API uses its Decoder and its functions for single values.
//
// JSON is appended to a buffer, field by field in the order of the documentation. Revisions are
// always JSON numbers: as log indexes they stay below 2^53, which JavaScript reads exactly. Values
// can be any int64; quoted writes them as decimal strings.
package opjson

import (
	"encoding/json/jsontext"
	"strconv"
)

// Comma appends a comma unless an object or an array has just begun.
func Comma(out []byte) []byte {
	if n := len(out); n > 0 && (out[n-1] == '{' || out[n-1] == '[') {
		return out
	}
	return append(out, ',')
}

// AppendValue appends the value of a counter.
func AppendValue(out []byte, value int64, quoted bool) []byte {
	if !quoted {
		return strconv.AppendInt(out, value, 10)
	}
	return append(strconv.AppendInt(append(out, '"'), value, 10), '"')
}

// AppendString appends a JSON string. Invalid UTF-8, which only error texts can
// contain, becomes U+FFFD.
func AppendString(out []byte, text string) []byte {
	out, _ = jsontext.AppendQuote(out, text) // the error only reports the invalid UTF-8
	return out
}

// AppendStringField appends ,"name":"text", or nothing if text is empty.
func AppendStringField(out []byte, name, text string) []byte {
	if text == "" {
		return out
	}
	return AppendString(appendName(out, name), text)
}

// AppendNumberField appends ,"name":number.
func AppendNumberField[N int | int64 | uint64](out []byte, name string, number N) []byte {
	return strconv.AppendInt(appendName(out, name), int64(number), 10)
}

// appendName appends ,"name": without the comma if it is the first field.
func appendName(out []byte, name string) []byte {
	return append(append(append(Comma(out), '"'), name...), `":`...)
}

// AppendStrings appends an array of strings.
func AppendStrings(out []byte, list []string) []byte {
	out = append(out, '[')
	for _, text := range list {
		out = AppendString(Comma(out), text)
	}
	return append(out, ']')
}

func appendNumber(out []byte, number int64) []byte { return strconv.AppendInt(out, number, 10) }

// appendIf appends a field if it is present.
func appendIf[T any](present bool, out []byte, name string, appendValue func([]byte, T) []byte, value T) []byte {
	if !present {
		return out
	}
	return appendValue(appendName(out, name), value)
}
