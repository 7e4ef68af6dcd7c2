package watching

import (
	"errors"
	"time"

	"tally/counter"
	"tally/internal/access/service"
)

// A source is what is sent to a client. It knows nothing of what carries it. One goroutine uses it.
type source interface {
	caller() *service.Caller
	// refusal returns why the caller must get nothing any more, or nil.
	refusal() *counter.Error
	// wait blocks until the source may have news, or until a time. It returns false if the client has
	// disconnected.
	wait(until time.Time) bool
	// fetch looks for news. progress says that a progress message follows if there are none. After an
	// error the source must end. If service.IsTemporary holds for it, the client resumes.
	fetch(progress bool) *counter.Error
	hasNews() bool
	// appendReply appends all news as the one JSON object of a long poll.
	appendReply(out []byte) []byte
	// appendMessage appends the next message with news, or a progress message if there are none.
	appendMessage(out []byte, f framing) []byte
	// hasUnsentProgress reports whether a progress message before the end would save the client work.
	hasUnsentProgress() bool
	close()
}

// A framing turns JSON into a message of a carrier.
type framing interface {
	// begin appends what precedes the JSON.
	begin(out []byte, h head) []byte
	// end completes the message that began at out[start].
	end(out []byte, start int) []byte
}

// head is what a message has beside its JSON.
type head struct {
	event string // "" for an ordinary message
	// The client resumes after revision. format is nil if the message has no position.
	format   *watchFormat
	revision uint64
}

// progressEvent marks a message without news. It tells the client its position, and keeps proxies
// from closing the connection.
const progressEvent = "progress"

const (
	// progressInterval is the longest time between two messages on a socket.
	progressInterval = 10 * time.Second
	// streamProgressInterval replaces it for streams. OkHttp gives up after 10 seconds of silence,
	// and the tick of a pushStream can come a second late.
	streamProgressInterval = 8 * time.Second
	// progressJitter spreads the progress messages of streams that were all sent
	// the same event.
	progressJitter = 2 * time.Second
)

// progressDue returns when a progress message is due if no event comes, or when the
// token expires if that is earlier.
func progressDue(caller *service.Caller, interval time.Duration) time.Time {
	return time.Now().Add(untilExpiry(caller, interval-jitter(progressJitter)))
}

// untilExpiry returns wait, capped at the time left until the token expires.
func untilExpiry(caller *service.Caller, wait time.Duration) time.Duration {
	if expires := caller.Principal.Expires; !expires.IsZero() {
		return max(0, min(wait, time.Until(expires)))
	}
	return wait
}

// nodeUnavailable reports whether the client should continue on another node.
func nodeUnavailable(err error) bool {
	return errors.Is(err, counter.ShuttingDown) || errors.Is(err, counter.NoLeader)
}

func disconnected() *counter.Error {
	return counter.Errorf(counter.InvalidRequest, "the client has disconnected")
}

// A sleeper waits for a source on the goroutine of its carrier.
type sleeper struct {
	gone  <-chan struct{} // closed when the client has disconnected
	timer *time.Timer
	rings time.Time // when timer fires; zero if it does not run
}

// sleep waits until ready has a value, until a time, or until the client disconnects.
func (s *sleeper) sleep(ready <-chan struct{}, until time.Time) (woken, connected bool) {
	for {
		// Each message postpones until. Resetting the timer each time would cost more than this loop.
		if s.timer == nil {
			s.timer, s.rings = time.NewTimer(time.Until(until)), until
		} else if s.rings.IsZero() || until.Before(s.rings) {
			s.timer.Reset(time.Until(until))
			s.rings = until
		}
		select {
		case <-ready:
			return true, true
		case <-s.gone:
			return false, false
		case <-s.timer.C:
			if s.rings = (time.Time{}); !time.Now().Before(until) {
				return false, true
			}
		}
	}
}

func (s *sleeper) stopTimer() {
	if s.timer != nil {
		s.timer.Stop()
	}
}
