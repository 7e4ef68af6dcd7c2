package watching

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"
	"time"

	"tally/counter"
	"tally/internal/events/live"
	"tally/internal/system/nonblock"
)

// A pushStream is the stream of a live query on a wire.
type pushStream struct {
	wire
	sender
	sse
	requestID string
	// Without chunks, the body ends with the connection, and some clients wait for that. Only HTTP/1.0
	// has none.
	chunked bool

	due     time.Time // of the next progress message
	written bool      // since the last tick
}

// pushReply is the reply to a request whose connection can become a wire.
type pushReply struct {
	*reply
	results results
	request *http.Request
	socket  *nonblock.Conn
	release func()
}

// Serve implements Replier. It hands the query to a pushStream if that is possible.
func (w *pushReply) Serve() bool {
	header := w.w.Header()
	conn, _, err := http.NewResponseController(w.w).Hijack()
	if err != nil {
		return w.reply.Serve()
	}
	s := &pushStream{
		requestID: header.Get("X-Request-Id"), chunked: w.request.ProtoAtLeast(1, 1),
		server: w.server, conn: conn, tcp: w.socket, release: w.release,
	}
	s.owner = s
	s.sender = sender{results: w.results, over: &s.wire, to: s, replies: w.server.streams.replies, begun: true}
	s.server.streams.open.Inc()
	if w.socket.Take() != nil {
		s.closeLocked()
		return true
	}
	setWatchHeader(header, true)
	header["Connection"], header["Date"] = []string{"close"}, []string{time.Now().UTC().Format(http.TimeFormat)}
	if s.chunked {
		header["Transfer-Encoding"] = []string{"chunked"}
	}
	head := bytes.NewBufferString(w.request.Proto + " 200 OK\r\n")
	_ = header.Write(head) // a buffer does not fail
	head.WriteString("\r\n")
	s.server.streams.replies.Inc()
	s.mu.Lock()
	s.sendLocked(s.chunk(s.appendValues(appendRetry(head.Bytes()), sse{}, nil), head.Len()))
	s.mu.Unlock()
	w.results.query.Start(s, w.socket.Connected)
	return true
}

// chunk turns out[start:] into a chunk (RFC 9112, section 7.1). An empty one ends the body.
func (s *pushStream) chunk(out []byte, start int) []byte {
	if !s.chunked {
		return out
	}
	var scratch [18]byte
	size := append(strconv.AppendInt(scratch[:0], int64(len(out)-start), 16), "\r\n"...)
	return append(slices.Insert(out, start, size...), "\r\n"...)
}

// end implements framing.
func (s *pushStream) end(out []byte, start int) []byte { return s.chunk(s.sse.end(out, start), start) }

// Tick implements live.Sink. A write would fail soon if the client had disconnected, so only quiet
// streams are asked, and those with a presence, whose viewer must leave the count in time.
func (s *pushStream) Tick() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
	case (!s.written || s.query.HasPresence()) && !s.tcp.Connected():
		s.closeLocked()
	case s.inDoubtLocked():
		s.wakeLocked()
	case time.Now().After(s.due):
		due := s.due
		s.wakeLocked()
		if s.due.Equal(due) && !s.blocked && !s.closed { // there was nothing to send
			s.sendLocked(appendEmptyProgress(nil, s))
		}
	}
	s.written = false
}

// sendLocked implements outlet.
func (s *pushStream) sendLocked(message []byte) {
	s.due, s.written = time.Now().Add(streamProgressInterval-jitter(progressJitter)), true
	s.writeLocked(message)
}

// refuseLocked implements outlet. A client that does not read misses the last message.
func (s *pushStream) refuseLocked(err *counter.Error) {
	out := appendRefusal(nil, err, s.requestID)
	if len(out) > 0 {
		out = s.chunk(out, 0)
	}
	if !s.blocked {
		_, _ = s.send(s.chunk(out, len(out)))
	}
	s.stopLocked(live.Interrupted)
	s.closeLocked()
}

// closeLocked implements wireOwner. A stream that breaks looks like one that its client has closed.
func (s *pushStream) closeLocked() {
	if !s.closed {
		s.disconnectLocked(false)
		s.stopLocked(live.Left)
		s.server.streams.open.Dec()
	}
}
