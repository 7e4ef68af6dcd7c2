package textfile_test

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"

	"tally/internal/encoding/textfile"
)

func TestDecode(t *testing.T) {
	for _, test := range []struct{ name, data, want string }{
		{"empty", "", ""},
		{"UTF-8", "aü€\r\n", "aü€\r\n"},
		{"a mark", "\uFEFFaü", "aü"},
		{"two marks", "\uFEFF\uFEFFa\uFEFF", "a\uFEFF"},
		{"a replacement character", "\uFEFFa\uFFFD", "a\uFFFD"},
		{"UTF-16LE", "\xFF\xFEa\x00\xFC\x00\x3D\xD8\x00\xDE", "aü😀"},
		{"UTF-16BE", "\xFE\xFF\x00a\x00\xFC", "aü"},
	} {
		if text, err := textfile.Decode([]byte(test.data)); string(text) != test.want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", test.name, text, err, test.want)
		}
	}
}

func TestDecodeDoesNotGuess(t *testing.T) {
	for _, test := range []struct{ name, data, want string }{
		{"Windows-1252", "a\r\nGr\xFC\xDFe", "line 2 "},
		{"an old Mac's file", "a\rb\rf\x9Fr", "line 3 "},
		{"two encodings", "ü\n\xFC\n", "line 2 "},
		{"a mark before Windows-1252", "\uFEFFa\n\n\xFC", "line 3 "},
		{"GBK", "a\n\xB7\xBF\xBC\xE4", "line 2 "},
		{"UTF-16 without a mark", "a\x00b\x00", "line 1 "},
		{"UTF-32", "\xFF\xFE\x00\x00a\x00\x00\x00", "line 1 "},
		{"half a character", "\xFF\xFEa\x00\n\x00b", "line 2 "},
		{"half a surrogate pair", "\xFF\xFE\x3D\xD8a\x00", "line 1 "},
	} {
		if text, err := textfile.Decode([]byte(test.data)); !errors.Is(err, textfile.ErrEncoding) || !strings.HasPrefix(err.Error(), test.want) {
			t.Errorf("%s: got %q, %v; want an error with %q", test.name, text, err, test.want)
		}
	}
}

func TestDecodeAsDoesNotGarbleUTF8(t *testing.T) {
	for _, test := range []struct{ encoding, data, want, refusal string }{
		{"windows-1252", "a\r\nCaf\xE9", "a\r\nCafé", ""},
		{"windows-1252", "\uFEFFMüller", "Müller", ""},
		{"windows-1252", "\xFF\xFE\xC5\xAE", "껅", ""},
		{"utf-16le", "a\x00\n\x00\xC5\xAE", "a\n껅", ""},
		{"gbk", "\xB7\xBF\xBC\xE4", "房间", ""},
		{"utf-8", "Müller", "Müller", ""},
		{"windows-1252", "Müller", "", "line 1 "},
		{"windows-1252", "Caf\xE9\r\n\r\nMüller\r\n", "", "line 3 "},
		{"macintosh", "f\x9Fr\rMüller", "", "line 2 "},
		{"gbk", "a\n房间", "", "line 2 "},
	} {
		named, err := htmlindex.Get(test.encoding)
		if err != nil {
			t.Fatal(err)
		}
		text, err := textfile.DecodeAs([]byte(test.data), named)
		if string(text) != test.want || errors.Is(err, textfile.ErrUTF8) != (test.refusal != "") || err != nil && !strings.HasPrefix(err.Error(), test.refusal) {
			t.Errorf("%+v: got %q, %v", test, text, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"a", "\uFEFFü", "\xFF\xFEa\x00", "\x00a\x00b", "Gr\xFC\xDFe", "\xFF\xFE\x00\x00a\x00\x00\x00"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := textfile.Decode(data)
		if err != nil {
			return
		}
		if again, err := textfile.Decode(text); !utf8.Valid(text) || err != nil || string(again) != string(text) {
			t.Errorf("%q became %q, and then %q, %v", data, text, again, err)
		}
	})
}
