package watching

import (
	"context"
	"errors"
	"net/http"
	"time"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/service"
	"tally/watch"
)

// Reply serves one watch, as a long poll (poll.go) or as a stream (stream.go). It runs on the
// goroutine of the connection.
//
// The call that started the watch is over by then. There can be many thousands of
// watches, so each holds as little as possible while it waits.
type Reply struct {
	server *Server
	w      http.ResponseWriter
	gone   <-chan struct{} // closed when the client has disconnected

	watcher *service.Watch
	batch   watch.Batch // the newest events, not yet sent
	format  watchFormat
	quoted  bool // values as strings
	stream  bool
	wait    time.Duration // how long a long poll waits
	pacer   *Pacer

	writeDeadline time.Time
}

// pollFirst fetches the events that are already available when the watch starts.
func (w *Reply) pollFirst(ctx context.Context) (err *counter.Error) {
	if !w.keepPace() {
		return counter.Errorf(counter.InvalidRequest, "the client has disconnected")
	}
	if w.batch, err = w.watcher.First(ctx); w.format.cluster == 0 && w.server.clusterTag() != 0 {
		return clusterUnknown() // as in poll
	}
	return err
}

// poll returns the next batch. If the watch began before the node knew its cluster, poll fails once
// the cluster is known. The client then resumes, and gets cursors that name the cluster.
func (w *Reply) poll() (watch.Batch, error) {
	batch, err := w.watcher.Poll()
	if w.format.cluster == 0 && w.server.clusterTag() != 0 {
		return watch.Batch{}, clusterUnknown()
	}
	return batch, err
}

// Serve replies until the watch is over.
func (w *Reply) Serve() {
	defer w.watcher.Close()
	figures := &w.server.polls
	if w.stream {
		figures = &w.server.streams
	}
	figures.open.Inc()
	defer figures.open.Dec()
	setWatchHeader(w.w.Header(), w.stream)
	if w.stream {
		w.serveStream()
	} else {
		w.servePoll()
	}
}

func setWatchHeader(header http.Header, stream bool) {
	header["Cache-Control"] = encode.NoStore
	header["Content-Type"] = encode.JSONType
	if stream {
		header["Content-Type"] = encode.StreamType
		header["X-Accel-Buffering"] = []string{"no"} // asks nginx to forward each message at once
	}
}

// keepPace waits until the pacer allows the next reply. It returns false if the
// client disconnects meanwhile.
func (w *Reply) keepPace() bool {
	delay := w.untilExpiry(w.pacer.delay(time.Now(), w.server.Interval))
	if delay <= 0 {
		return true
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-w.gone:
		return false
	}
}

// countReply tells the pacer about a reply with events. It does not count a batch if
// more events are waiting, so that a client receives its backlog as fast as it reads.
func (w *Reply) countReply() {
	if len(w.batch.Changes) > 0 && !w.batch.More {
		w.countPoll()
	}
}

// countPoll tells the pacer about a poll. A poll without events counts like a reply: every change
// wakes the watchers of a prefix, even if it affects none of their groups.
func (w *Reply) countPoll() {
	w.pacer.replied(time.Now(), w.server.Interval)
}

var errUnread = errors.New("the user has too many unread replies")

// write writes a reply, or a part of a stream. After an error the watch must end, and the client
// resumes from its last position.
func (w *Reply) write(reply []byte) error {
	if len(reply) > encode.BufferBytesMax {
		share := min(int64(len(reply)), service.UserRepliesBytesMax) // a single reply always fits
		if w.server.Service.Replies.Take(&w.watcher.Caller, share) != nil {
			return errUnread
		}
		defer w.server.Service.Replies.Release(&w.watcher.Caller, share)
	}
	return encode.WritePieces(w.w, reply, w.boundWrite)
}

// boundWrite sets the write deadline, so that a client that does not read loses its
// connection. It does so only when less than writeTimeout is left. For many small
// writes, the system call would be a large part of the cost.
func (w *Reply) boundWrite() {
	now := time.Now()
	if w.writeDeadline.Sub(now) < encode.WriteTimeout {
		w.writeDeadline = now.Add(2 * encode.WriteTimeout)
		expires := w.watcher.Caller.Principal.Expires
		if end := expires.Add(expiredTimeout); w.stream && !expires.IsZero() && end.Before(w.writeDeadline) {
			w.writeDeadline = end
		}
		_ = http.NewResponseController(w.w).SetWriteDeadline(w.writeDeadline)
	}
}

// takeBuffer returns an empty buffer for a reply. An idle watch holds no buffer.
func (s *Server) takeBuffer() *[]byte { return s.buffers.Get().(*[]byte) }

// putBuffer makes a buffer available again.
func (s *Server) putBuffer(buffer *[]byte) {
	if cap(*buffer) <= encode.BufferBytesMax {
		*buffer = (*buffer)[:0]
		s.buffers.Put(buffer)
	}
}

// untilExpiry returns wait, capped at the time left until the token expires.
func (w *Reply) untilExpiry(wait time.Duration) time.Duration {
	if expires := w.watcher.Caller.Principal.Expires; !expires.IsZero() {
		return max(0, min(wait, time.Until(expires)))
	}
	return wait
}
