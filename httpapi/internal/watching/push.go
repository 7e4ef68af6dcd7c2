package watching

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"tally/internal/live"
	"tally/internal/nonblock"
)

// A pushStream is the stream of a live query on a wire. It has no goroutine and no buffer: the rounds
// of package live write to it. Only while a client is too slow does a goroutine finish the one message
// that did not fit.
type pushStream struct {
	server    *Server
	requestID string
	// Without chunks, the body ends with the connection, and some clients wait for that. Only HTTP/1.0
	// has none.
	chunked bool

	mu      sync.Mutex
	wire    wire
	results           // query is nil once the stream is closed
	due     time.Time // of the next progress message
	blocked bool      // finish is writing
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
		server: w.server, requestID: header.Get("X-Request-Id"), chunked: w.request.ProtoAtLeast(1, 1),
		wire: wire{conn: conn, tcp: w.socket, release: w.release}, results: w.results,
	}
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
	s.sendLocked(s.chunk(s.appendValues(appendRetry(head.Bytes()), sse{}, nil), head.Len()), false)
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

var _ live.Sink = (*pushStream)(nil)

// Wake implements live.Sink.
func (s *pushStream) Wake() time.Duration {
	if s.lockForRound() {
		defer s.mu.Unlock()
		s.updateLocked(false)
	}
	return 0
}

// lockForRound takes the lock if that and the work under it will not wait. Whatever else has the lock
// of an open stream asks for another wake afterwards.
func (s *pushStream) lockForRound() bool {
	if !s.mu.TryLock() {
		return false
	}
	if s.query == nil || !s.query.MustAuthenticate() {
		return true
	}
	go func() {
		s.query.Authenticate()
		s.updateLocked(false)
		s.unlockAndAsk()
	}()
	return false
}

func (s *pushStream) unlockAndAsk() {
	query := s.query
	if s.mu.Unlock(); query != nil {
		query.Again()
	}
}

// Tick implements live.Sink. A write would fail soon if the client had disconnected, so only quiet
// streams are asked.
func (s *pushStream) Tick() {
	if !s.lockForRound() {
		return
	}
	defer s.mu.Unlock()
	switch {
	case s.query == nil:
	case !s.written && !s.wire.tcp.Connected():
		s.closeLocked()
	case time.Now().After(s.due):
		s.updateLocked(true)
	case s.query.Refusal() != nil:
		s.updateLocked(false)
	}
	s.written = false
}

func (s *pushStream) updateLocked(progress bool) {
	if s.query != nil && s.blocked && s.query.Refusal() != nil {
		s.closeLocked()
	}
	if s.query == nil || s.blocked {
		return
	}
	buffer := s.server.takeBuffer()
	defer s.server.putBuffer(buffer)
	out, err := s.appendUpdate(*buffer, sse{})
	switch {
	case err != nil:
		out = appendRefusal(out, err, s.requestID)
	case len(out) > 0:
		s.server.streams.replies.Inc()
	case progress:
		out = appendEmptyProgress(out, sse{})
	default:
		return
	}
	if len(out) > 0 {
		out = s.chunk(out, 0)
	}
	if err != nil {
		out = s.chunk(out, len(out))
	}
	*buffer = out
	s.sendLocked(out, err != nil)
}

// sendLocked sends a message. A client that does not read misses the last one.
func (s *pushStream) sendLocked(message []byte, last bool) {
	// A tick can come late, so progress is due earlier than for other streams.
	s.due, s.written = time.Now().Add(progressInterval-progressJitter-jitter(progressJitter)), true
	if rest, err := s.wire.send(message); err != nil || last {
		s.closeLocked()
	} else if rest != nil {
		s.blocked = true
		go s.finish(rest)
	}
}

// finish waits until the client has read the rest of a message. Changes meanwhile only replace the
// values that it gets next.
func (s *pushStream) finish(rest []byte) {
	err := s.wire.finish(rest)
	s.server.countDropped(err)
	s.mu.Lock()
	defer s.unlockAndAsk()
	if s.blocked = false; err != nil && s.query != nil {
		s.closeLocked()
	}
}

func (s *pushStream) closeLocked() {
	s.wire.close(s.blocked)
	s.query.Close()
	s.query = nil
	s.server.streams.open.Dec()
}
