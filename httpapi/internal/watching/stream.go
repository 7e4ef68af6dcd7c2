package watching

import (
	"net/http"
	"strconv"
	"time"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/internal/access/service"
)

// sse is the framing of a stream: server-sent events (WHATWG HTML, section 9.2).
//
//	id: 105
//	data: {"group":"room","revision":105,"events":[...]}
//
//	event: progress
//	id: 107
//	data: {"group":"room","revision":107,"events":[]}
//
// The JSON has no line breaks.
type sse struct{}

func (sse) begin(out []byte, h head) []byte {
	if h.event != "" {
		out = append(append(append(out, "event: "...), h.event...), '\n')
	}
	if h.format != nil {
		out = append(h.format.appendID(append(out, "id: "...), h.revision), '\n')
	}
	return append(out, "data: "...)
}

func (sse) end(out []byte, _ int) []byte { return append(out, "\n\n"...) }

// A browser whose stream ends reconnects after a time from retryMin to retryMin+retryJitter. So the
// clients of a node that stops do not all reach the other nodes at the same moment.
const (
	retryMin    = time.Second
	retryJitter = 2 * time.Second
)

func appendRetry(out []byte) []byte {
	out = append(out, "retry: "...)
	out = strconv.AppendInt(out, (retryMin + jitter(retryJitter)).Milliseconds(), 10)
	return append(out, "\n\n"...)
}

// appendRefusal appends the last message of a stream whose source has ended. After a temporary error
// there is none, because the client only has to reconnect. The message has no id, so the client
// resumes after the last message that had one:
//
//	event: expired
//	data: {"type":"urn:tally:error:unauthenticated",...}
//
// Its type is "expired" if the reason is the token, and otherwise "error".
func appendRefusal(out []byte, e *counter.Error, requestID string) []byte {
	if service.IsTemporary(e) {
		return out
	}
	h := head{event: "error"}
	if e.Code == counter.Unauthenticated {
		h.event = "expired"
	}
	return append(encode.AppendProblem(sse{}.begin(out, h), e, true, false, requestID), '\n')
}

// expiredTimeout is how long a client may take to read its last message.
const expiredTimeout = 500 * time.Millisecond

// streamChannel is the body of a reply as a channel.
type streamChannel struct {
	sse
	*reply
	begun bool
}

func (c *streamChannel) begin(out []byte, h head) []byte {
	if !c.begun {
		c.begun, out = true, appendRetry(out)
	}
	return c.sse.begin(out, h)
}

func (c *streamChannel) write(messages []byte) error {
	if err := c.writeBody(messages); err != nil {
		return err
	}
	return http.NewResponseController(c.w).Flush()
}

// serveStream sends messages until the client disconnects or does not read, or the source ends.
func (w *reply) serveStream() {
	w.w.WriteHeader(http.StatusOK)
	refusal := w.server.relay(w.source, &streamChannel{reply: w}, w.server.streams.replies, streamProgressInterval)
	if refusal == nil {
		return
	}
	connection := http.NewResponseController(w.w)
	_ = connection.SetWriteDeadline(time.Now().Add(expiredTimeout))
	last := appendRefusal(nil, refusal, w.w.Header().Get("X-Request-Id"))
	if _, err := w.w.Write(last); err == nil { // a client that does not read cannot be told
		_ = connection.Flush()
	}
}
