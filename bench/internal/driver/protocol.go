package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"tally/bench/internal/offer"
)

// protocol is what one viewer sends, and how it reads responses.
type protocol struct {
	request   []byte
	preflight []byte // precedes requests until it has succeeded once, unless it is nil
	signIn    []byte // begins each connection, unless it is nil
	greeting  []byte // a request that is answered at once; a node closes connections that send none
	read      func(*bufio.Reader) response
}

type response struct {
	outcome    offer.Outcome
	err        error
	retryAfter time.Duration
	closes     bool // the connection cannot be used again
}

func broken(err error) response { return response{outcome: offer.Unknown, err: err, closes: true} }

func newProtocol(action offer.Action, token string) protocol {
	overHTTP := func(method, path string) protocol {
		const format = "%s /v1/groups/%s/%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n"
		return protocol{
			request:  fmt.Appendf(nil, format, method, offer.Room, path, token),
			greeting: fmt.Appendf(nil, format, http.MethodGet, offer.Room, "counters?consistency=stale", token),
			read:     readHTTP,
		}
	}
	switch action {
	case offer.Read:
		return overHTTP(http.MethodGet, "counters")
	case offer.Poll:
		return overHTTP(http.MethodGet, "watch?after=now")
	case offer.Redis:
		return protocol{
			request:  []byte("HINCRBY " + offer.Room + " likes 1\r\n"),
			signIn:   []byte("AUTH " + token + "\r\n"),
			greeting: []byte("PING\r\n"),
			read:     readRedis,
		}
	}
	return overHTTP(http.MethodPost, "counters/likes/increase")
}

// withKey returns an HTTP request with a new idempotency key.
func withKey(request []byte) []byte {
	return bytes.Replace(request, []byte("\r\n"), []byte("\r\nIdempotency-Key: "+rand.Text()+"\r\n"), 1)
}

func readHTTP(from *bufio.Reader) response {
	head, err := http.ReadResponse(from, nil)
	if err != nil {
		return broken(err)
	}
	body, err := io.ReadAll(head.Body)
	if err != nil {
		return broken(err)
	}
	if head.StatusCode == http.StatusOK || head.StatusCode == http.StatusNoContent {
		return response{outcome: offer.Done, closes: head.Close}
	}
	seconds, _ := strconv.Atoi(head.Header.Get("Retry-After"))
	return response{offer.OutcomeOf(body), problem(body), time.Duration(seconds) * time.Second, head.Close}
}

// readRedis reads a reply of one line.
func readRedis(from *bufio.Reader) response {
	line, err := from.ReadSlice('\n')
	switch {
	case err != nil:
		return broken(err)
	case line[0] == ':' || line[0] == '+':
		return response{outcome: offer.Done}
	case line[0] == '-' && !bytes.HasPrefix(line, []byte("-UNKNOWN")):
		return response{outcome: offer.Refused, err: problem(line)}
	}
	return broken(problem(line))
}

func problem(text []byte) error { return fmt.Errorf("%s", bytes.TrimSpace(text)) }
