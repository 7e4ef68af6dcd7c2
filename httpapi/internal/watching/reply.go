package watching

import (
	"net/http"
	"time"

	"tally/httpapi/internal/encode"
)

// Replier replies to a watch, after the call that started it is over.
type Replier interface {
	// Serve replies until the watch is over, or until it has taken the connection from net/http.
	Serve() (hijacked bool)
}

// reply carries a source in an HTTP response, on the goroutine of the request.
type reply struct {
	server  *Server
	w       http.ResponseWriter
	source  source
	setBusy func(bool) // see Call.SetBusy; it may be nil

	stream bool
	wait   time.Duration // how long a long poll waits

	writeDeadline time.Time
}

func (c *Call) reply(from source, stream bool, wait time.Duration) *reply {
	return &reply{server: c.Server, w: c.W, source: from, setBusy: c.SetBusy, stream: stream, wait: untilExpiry(from.caller(), wait)}
}

// Serve implements Replier.
func (w *reply) Serve() bool {
	defer w.source.close()
	figures, serve := &w.server.polls, w.servePoll
	if w.stream {
		figures, serve = &w.server.streams, w.serveStream
	}
	figures.open.Inc()
	defer figures.open.Dec()
	setWatchHeader(w.w.Header(), w.stream)
	serve()
	return false
}

func setWatchHeader(header http.Header, stream bool) {
	header["Cache-Control"] = encode.NoStore
	header["Content-Type"] = encode.JSONType
	if stream {
		header["Content-Type"] = encode.StreamType
		header["X-Accel-Buffering"] = []string{"no"} // asks nginx to forward each message at once
	}
}

// writeBody writes a reply, or a part of a stream.
func (w *reply) writeBody(data []byte) error {
	w.boundWrite()
	return encode.WritePieces(w.w, data, w.boundWrite)
}

// boundWrite sets the write deadline, so that a client that does not read loses its
// connection. It does so only when less than writeTimeout is left. For many small
// writes, the system call would be a large part of the cost.
func (w *reply) boundWrite() {
	now := time.Now()
	if w.writeDeadline.Sub(now) < encode.WriteTimeout {
		w.writeDeadline = now.Add(2 * encode.WriteTimeout)
		expires := w.source.caller().Principal.Expires
		if end := expires.Add(expiredTimeout); w.stream && !expires.IsZero() && end.Before(w.writeDeadline) {
			w.writeDeadline = end
		}
		_ = http.NewResponseController(w.w).SetWriteDeadline(w.writeDeadline)
	}
}
