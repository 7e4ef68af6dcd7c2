package httpapi_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"tally/server"
)

// scriptBytesMax is what a page may have to download for its elements.
const scriptBytesMax = 37_000

func TestScriptSaysWhetherLikesCreateCounters(t *testing.T) {
	onSite(t, 1, func(*server.Config) {}, func(t *testing.T, s site) {
		for rule, want := range map[string]string{
			"who: [guests], may: [contribute]":                 "true",
			"who: [guests], may: [contribute], existing: true": "false",
			"who: [guests], may: [increase]":                   "false",
			"who: [users], may: [contribute]":                  "false",
		} {
			s.setRules("- {groups: [g], who: [anyone], may: [read]}\n- {groups: [g], keys: [likes], max: 1, " + rule + "}")
			w := httptest.NewRecorder()
			s.handler.ServeHTTP(w, httptest.NewRequest("GET", "/tally.js", nil))
			if !strings.Contains(w.Body.String(), "needsTokens: true, likesCreateCounters: "+want) {
				t.Errorf("%s: got %.80s, want %s", rule, w.Body, want)
			}
		}
	})
}

func TestScriptIsSmallAndCanBeCached(t *testing.T) {
	a := newAPI(t)
	get := func(header http.Header) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "http://127.0.0.1/tally.js", nil)
		r.Header = header
		a.handler.ServeHTTP(w, r)
		return w
	}
	plain := get(http.Header{"Accept-Encoding": {"br, gzip;q=0"}})
	if plain.Code != 200 || !bytes.Contains(plain.Body.Bytes(), []byte("tally-like")) {
		t.Fatalf("got %d %.200s", plain.Code, plain.Body)
	}

	header := http.Header{"Accept-Encoding": {"gzip, deflate, br"}, "Origin": {"https://example.org"}}
	compressed := get(header)
	t.Logf("%d bytes on the wire", compressed.Body.Len())
	if compressed.Body.Len() > scriptBytesMax {
		t.Errorf("the script has %d bytes on the wire, want at most %d", compressed.Body.Len(), scriptBytesMax)
	}
	for name, want := range map[string]string{"Access-Control-Allow-Origin": "*", "Cache-Control": "public, max-age=3600", "Content-Encoding": "gzip"} {
		if got := compressed.Header().Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	reader, err := gzip.NewReader(compressed.Body)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(reader); err != nil || !bytes.Equal(text, plain.Body.Bytes()) {
		t.Errorf("the compressed script differs: %v", err)
	}

	header.Set("If-None-Match", compressed.Header().Get("ETag"))
	if again := get(header); again.Code != 304 || again.Body.Len() != 0 {
		t.Errorf("with its ETag: got %d and %d bytes", again.Code, again.Body.Len())
	}
}
