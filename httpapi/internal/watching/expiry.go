package watching

import (
	"bytes"
	"net/http"
	"time"

	"tally/counter"
	"tally/httpapi/internal/encode"
)

// A stream whose token is no longer accepted ends with a message that carries the error. This
// message has no id, so the client resumes after the last message that had one:
//
//	event: expired
//	data: {"type":"urn:tally:error:unauthenticated",...}

// expiredTimeout is how long a stream's client may take to read its last message.
const expiredTimeout = 500 * time.Millisecond

// untilExpiry returns wait, capped at the time left until the token expires.
func (w *Reply) untilExpiry(wait time.Duration) time.Duration {
	if expires := w.watcher.Caller.Principal.Expires; !expires.IsZero() {
		return max(0, min(wait, time.Until(expires)))
	}
	return wait
}

// sendRefusal sends the last message of a stream that ends because of its token.
func (w *Reply) sendRefusal(e *counter.Error) {
	buffer := w.server.takeBuffer()
	defer w.server.putBuffer(buffer)
	*buffer = append(*buffer, "event: expired\ndata: "...)
	*buffer = encode.AppendProblem(*buffer, e, true, false, w.w.Header().Get("X-Request-Id"))
	*buffer = append(bytes.TrimRight(*buffer, "\n"), "\n\n"...)
	connection := http.NewResponseController(w.w)
	_ = connection.SetWriteDeadline(time.Now().Add(expiredTimeout))
	if _, err := w.w.Write(*buffer); err == nil { // a client that does not read cannot be told
		_ = connection.Flush()
	}
}
