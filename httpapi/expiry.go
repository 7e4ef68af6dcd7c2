package httpapi

import (
	"bytes"
	"net/http"
	"time"

	"tally/counter"
)

// A watch ends when its caller's token expires, or becomes invalid because the verification keys
// have changed. A stream then ends with a message that carries the authentication error. This
// message has no id, so the client resumes after the last message that had one:
//
//	event: expired
//	data: {"type":"urn:tally:error:unauthenticated",...}

// expiredTimeout is how long a stream's client may take to read its last message.
const expiredTimeout = 500 * time.Millisecond

func (w *watchReply) expired() bool {
	return !w.expires.IsZero() && !time.Now().Before(w.expires)
}

// untilExpiry returns wait, capped at the time left until the token expires.
func (w *watchReply) untilExpiry(wait time.Duration) time.Duration {
	if w.expires.IsZero() {
		return wait
	}
	return max(0, min(wait, time.Until(w.expires)))
}

// KeysChanged makes open watches authenticate again. Call it after the keys behind Config.Authenticate
// have changed.
func (h *Handler) KeysChanged() {
	h.keyChanges.Add(1)
	h.config.Hub.WakeAll()
}

// refusal returns why the watch must end, or nil.
func (w *watchReply) refusal() *counter.Error {
	if w.expired() {
		return counter.Errorf(counter.Unauthenticated, "the token expired at %s; get a new one, and resume after the last id", w.expires.UTC().Format(time.RFC3339))
	}
	changes := w.handler.keyChanges.Load()
	if changes == w.keyChanges {
		return nil
	}
	w.keyChanges = changes
	if _, err := w.handler.config.Authenticate(w.credentials); err != nil {
		return counter.Errorf(counter.Unauthenticated, "the key of the token was removed; get a new token, and resume after the last id")
	}
	return nil
}

// sendRefusal sends the last message of a stream that ends because of its token.
func (w *watchReply) sendRefusal(e *counter.Error) {
	buffer := w.handler.takeBuffer()
	defer w.handler.putBuffer(buffer)
	*buffer = append(*buffer, "event: expired\ndata: "...)
	*buffer = appendProblem(*buffer, e, true, false, w.w.Header().Get("X-Request-Id"))
	*buffer = append(bytes.TrimRight(*buffer, "\n"), "\n\n"...)
	connection := http.NewResponseController(w.w)
	_ = connection.SetWriteDeadline(time.Now().Add(expiredTimeout))
	if _, err := w.w.Write(*buffer); err == nil { // a client that does not read cannot be told
		_ = connection.Flush()
	}
}
