package watching

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/httpapi/internal/encode"
)

// A channel carries any number of messages of one source.
type channel interface {
	framing
	// write sends messages, and waits while the client does not read.
	write(messages []byte) error
}

// relay sends the messages of a source until it ends, and returns why. It returns nil if the client
// has disconnected or does not read. replies counts the writes with news. silenceMax is the longest
// time between two messages.
func (s *Server) relay(from source, to channel, replies prometheus.Counter, silenceMax time.Duration) *counter.Error {
	if err := from.refusal(); err != nil {
		return err
	}
	for s.send(from, to, replies) {
		due := progressDue(from.caller(), silenceMax)
		for progress := false; !progress && !from.hasNews(); {
			if !from.wait(due) {
				return nil
			}
			progress = !time.Now().Before(due)
			if err := from.fetch(progress); err != nil {
				if from.hasUnsentProgress() && from.refusal() == nil {
					s.send(from, to, replies)
				}
				return err
			}
		}
	}
	return nil
}

// send writes the news of a source, or a progress message. It returns false if the client has
// disconnected or does not read.
func (s *Server) send(from source, to channel, replies prometheus.Counter) bool {
	if from.hasNews() {
		replies.Inc()
	}
	buffer := s.takeBuffer()
	defer s.putBuffer(buffer)
	for more := true; more; {
		*buffer = from.appendMessage(*buffer, to)
		if more = from.hasNews(); more && len(*buffer) <= encode.BufferBytesMax/2 {
			continue
		}
		if err := s.deliver(from.caller(), *buffer, to.write); err != nil {
			s.countDropped(err)
			return false
		}
		*buffer = (*buffer)[:0]
	}
	return true
}
