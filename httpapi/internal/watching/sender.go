package watching

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/events/live"
	"tally/internal/state/query"
)

// A sender writes the results of a live query to a stream or a socket. It has no goroutine and no
// buffer: the rounds of package live call it. The mutex of the wire guards its fields.
type sender struct {
	results // query is nil before the start and after the end
	over    *wire
	to      outlet
	replies prometheus.Counter

	begun          bool // the first values were sent
	missed         bool // it was woken while the wire was blocked
	authenticating bool
}

// An outlet is a stream, or a subscription on a socket.
type outlet interface {
	framing
	sendLocked(message []byte)
	// refuseLocked tells the client why the query ends, and calls stopLocked.
	refuseLocked(err *counter.Error)
}

// Wake implements live.Sink.
func (s *sender) Wake() time.Duration {
	s.over.mu.Lock()
	defer s.over.mu.Unlock()
	s.wakeLocked()
	return 0
}

// wakeLocked sends what has changed. A slow client gets only the newest values, later.
func (s *sender) wakeLocked() {
	s.missed = s.query != nil
	if s.missed && (!s.over.blocked || s.inDoubtLocked()) {
		s.catchUpLocked()
	}
}

// inDoubtLocked reports whether the query may have to end.
func (s *sender) inDoubtLocked() bool { return s.query.MustAuthenticate() || s.query.Refusal() != nil }

// catchUpLocked sends the values that the client has missed, or ends the query.
func (s *sender) catchUpLocked() {
	if !s.missed {
		return
	}
	s.missed = false
	if s.query.MustAuthenticate() {
		s.authenticateLocked()
		return
	}
	var scratch [query.UserPartsMax]int
	changed, err := s.query.Poll(scratch[:0])
	switch {
	case err != nil:
		s.to.refuseLocked(err)
		return
	case !s.begun:
		s.begun, changed = true, nil
	case len(changed) == 0:
		return
	}
	buffer := s.over.server.takeBuffer()
	defer s.over.server.putBuffer(buffer)
	*buffer = s.appendValues(*buffer, s.to, changed)
	s.replies.Inc()
	s.to.sendLocked(*buffer)
}

// authenticateLocked checks the credentials in the background, because that can wait for an identity
// provider. Another wake follows.
func (s *sender) authenticateLocked() {
	if s.authenticating {
		return
	}
	s.authenticating = true
	admitted := s.query
	go func() {
		admitted.Authenticate()
		s.over.mu.Lock()
		s.authenticating = false
		s.over.mu.Unlock()
		admitted.Again()
	}()
}

// stopLocked ends the query, if there is one.
func (s *sender) stopLocked(stay live.Stay) {
	if s.query != nil {
		s.query.Close(stay)
	}
	s.query, s.missed = nil, false
}
