package main

import (
	"bufio"
	"strings"
	"testing"

	"tally/bench/internal/offer"
)

func TestOnlyDefiniteErrorsAreRefusals(t *testing.T) {
	for action, responses := range map[offer.Action]map[string]offer.Outcome{
		offer.Like: {
			"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}": offer.Done,
			"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{":  offer.Unknown,
			"HTTP/1.1 503 No\r\n\r\n{\"definite\":true}":     offer.Refused,
			"HTTP/1.1 504 No\r\n\r\n{\"definite\":false}":    offer.Unknown,
		},
		offer.Redis: {":1\r\n": offer.Done, "-TRYAGAIN\r\n": offer.Refused, "-UNKNOWN\r\n": offer.Unknown, "": offer.Unknown},
	} {
		for text, want := range responses {
			got := newProtocol(action, "token").read(bufio.NewReader(strings.NewReader(text)))
			if got.outcome != want || (got.err == nil) != (want == offer.Done) {
				t.Errorf("%q: %+v, want outcome %d", text, got, want)
			}
		}
	}
}
