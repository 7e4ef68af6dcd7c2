// Package textfile decodes text as editors, shells and spreadsheets save it. It never guesses an
// encoding, because a wrong guess changes names without an error.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Mark is the byte order mark in UTF-8.
const Mark = "\uFEFF"

// ErrEncoding means that a line has bytes that are not text in the expected encoding.
var ErrEncoding = errors.New("save the text as UTF-8")

// ErrUTF8 means that a line is valid UTF-8, although another encoding was named.
var ErrUTF8 = errors.New("another encoding would garble it")

// Decode returns UTF-8 without a byte order mark, for data in UTF-8, or in UTF-16 with its mark. For
// other data, the error wraps ErrEncoding and names the line. Decode does not change data.
func Decode(data []byte) ([]byte, error) { return DecodeAs(data, unicode.UTF8) }

// DecodeAs is Decode for data in another encoding. A byte order mark overrides that encoding.
//
// Nearly all bytes are text in encodings such as Windows-1252, so their decoders accept UTF-8 too, and
// turn ü into Ã¼. DecodeAs therefore refuses a line of non-ASCII UTF-8, with an error that wraps ErrUTF8.
func DecodeAs(data []byte, unmarked encoding.Encoding) ([]byte, error) {
	if unmarked != unicode.UTF8 && !bytes.HasPrefix(data, []byte(Mark)) && !isUTF16(data) {
		if at := indexOfUTF8Line(data); at >= 0 {
			return nil, fmt.Errorf("line %d is valid UTF-8, and %w", lineAt(data, at), ErrUTF8)
		}
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(unmarked.NewDecoder()), data)
	if err != nil {
		return nil, err
	}
	// Decoders put U+FFFD in place of invalid bytes. Zeros come from UTF-16 without its mark.
	invalid := "\x00\uFFFD"
	if utf8.Valid(data) && bytes.HasSuffix(data, text) { // nothing was replaced
		invalid = "\x00"
	}
	if at := bytes.IndexAny(text, invalid); at >= 0 {
		return nil, fmt.Errorf("line %d is in another encoding, or is not text; %w", lineAt(text, at), ErrEncoding)
	}
	return bytes.TrimLeft(text, Mark), nil
}

// indexOfUTF8Line returns the start of the first line that is UTF-8 but not ASCII, or -1.
func indexOfUTF8Line(data []byte) int {
	if bytes.IndexByte(data, 0) >= 0 { // UTF-16 without its mark, whose lines do not end at one byte
		return -1
	}
	for start := 0; start < len(data); {
		line := data[start:]
		if end := bytes.IndexAny(line, "\r\n"); end >= 0 {
			line = line[:end]
		}
		if utf8.Valid(line) && utf8.RuneCount(line) < len(line) {
			return start
		}
		start += len(line) + 1
	}
	return -1
}

// lineAt returns the number of the line that contains an offset.
func lineAt(text []byte, at int) int {
	return 1 + max(bytes.Count(text[:at], []byte("\n")), bytes.Count(text[:at], []byte("\r")))
}

// isUTF16 reports whether data begins with a byte order mark of UTF-16.
func isUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xFF\xFE")) || bytes.HasPrefix(data, []byte("\xFE\xFF"))
}

// Unicode is like Decode, but only converts UTF-16 and removes the mark. It leaves invalid UTF-8 to a
// caller that accepts binary data or reports the place itself, and does not copy UTF-8.
func Unicode(data []byte) ([]byte, error) {
	if isUTF16(data) {
		return Decode(data)
	}
	return bytes.TrimLeft(data, Mark), nil
}

// ReadUnicode reads a file and applies Unicode to it.
func ReadUnicode(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if data, err = Unicode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, nil
}
