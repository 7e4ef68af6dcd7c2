package decode

import (
	"mime"
	"net/http"
	"strconv"
	"strings"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// CheckContentType returns an error unless the headers declare the body as plain JSON.
func CheckContentType(header http.Header) *counter.Error {
	if encoding := header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return counter.Errorf(counter.UnsupportedMediaType, "the body is encoded as %s; send it without Content-Encoding", hint.Shorten(encoding)).WithParam("Content-Encoding")
	}
	contentType := header.Get("Content-Type")
	if contentType == "application/json" {
		return nil
	}
	mediaType, parameters, err := mime.ParseMediaType(contentType)
	charset := parameters["charset"]
	if err != nil || mediaType != "application/json" || charset != "" && !strings.EqualFold(charset, "utf-8") {
		return counter.Errorf(counter.UnsupportedMediaType, "the Content-Type is %s; add the header \"Content-Type: application/json\"", hint.Shorten(contentType)).WithParam("Content-Type")
	}
	return nil
}

// Prefers reports whether the client prefers a media type to JSON (RFC 9110, 12.5.1).
func Prefers(header http.Header, wanted string) bool {
	lines := header["Accept"]
	if len(lines) == 0 || len(lines) == 1 && lines[0] == "*/*" {
		return false
	}
	var other, json, anything float64
	for item := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		mediaType, parameters, err := mime.ParseMediaType(item)
		if err != nil {
			continue
		}
		quality := 1.0
		if q, err := strconv.ParseFloat(parameters["q"], 64); err == nil {
			quality = q
		}
		switch mediaType {
		case wanted:
			other = quality
		case "application/json":
			json = quality
		case "application/*", "*/*":
			anything = max(anything, quality)
		}
	}
	// An explicit type wins a tie with a wildcard, as in "text/plain, */*".
	return other > json && other >= anything
}

// IsDigits reports whether text is one or more decimal digits.
func IsDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }
