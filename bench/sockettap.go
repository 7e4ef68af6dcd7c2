package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"strconv"
	"time"

	"tally/bench/internal/offer"
)

const (
	socketRequest = `{"type":"request","id":%s,"method":"POST","path":"%s","idempotencyKey":"%s",` +
		`"headers":{"X-Tally-Timeout":"` + offer.TapTimeout + `"},"body":%s}`
	// socketResponse begins the answer to a request.
	socketResponse = `{"type":"response","id":`
)

// pendingTap is a request on a socket.
type pendingTap struct {
	id       string
	response chan []byte // from its status on
}

// tap makes one attempt of a change. A socket has one at a time, and somebody must be reading it.
func (s *socket) tap(path, body string, patience time.Duration) (offer.Outcome, error) {
	if s.life.Err() != nil {
		return offer.Refused, errors.New("the viewer has no socket")
	}
	s.lastID++
	tap := &pendingTap{id: strconv.Itoa(s.lastID), response: make(chan []byte, 1)}
	s.pending.Store(tap)
	if err := s.send(socketRequest, tap.id, path, rand.Text(), body); err != nil {
		return offer.Unknown, err
	}
	select {
	case response := <-tap.response:
		if bytes.HasPrefix(response, []byte(`"status":200,`)) {
			return offer.Done, nil
		}
		_, problem, _ := bytes.Cut(response, []byte(`"body":`))
		return offer.OutcomeOf(problem), errors.New(string(problem))
	case <-s.life.Done():
		return offer.Unknown, errors.New("the socket has ended before the response")
	case <-time.After(patience):
		return offer.Unknown, errors.New("no response on the socket in time")
	}
}

// answerTap passes a message on if it is the response to the newest tap.
func (s *socket) answerTap(message []byte) {
	fields, isResponse := bytes.CutPrefix(message, []byte(socketResponse))
	if !isResponse {
		return
	}
	id, response, _ := bytes.Cut(fields, []byte(","))
	if tap := s.pending.Load(); tap != nil && tap.id == string(id) {
		tap.response <- bytes.Clone(response)
	}
}
