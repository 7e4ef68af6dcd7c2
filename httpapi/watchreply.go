package httpapi

import (
	"errors"
	"net/http"
	"time"

	"tally/counter"
	"tally/watch"
)

// watchReply serves one watch, as a long poll (poll.go) or as a stream (stream.go). It runs on the
// goroutine of the connection.
//
// The call that started the watch is over by then. There can be many thousands of
// watches, so each holds as little as possible while it waits.
type watchReply struct {
	handler *Handler
	w       http.ResponseWriter
	gone    <-chan struct{} // closed when the client has disconnected
	expires time.Time       // when the caller's credentials expire, and the watch with them; zero for never

	credentials http.Header // header of the request, to authenticate the caller again
	keyChanges  uint64      // Handler.keyChanges when the caller was authenticated

	caller  counter.Caller
	taken   int64 // taken from Handler.watchers
	watcher *watch.Watcher
	batch   watch.Batch // the newest events, not yet sent
	format  watchFormat
	cluster clusterTag // the tag in the cursors of format
	quoted  bool       // values as strings
	stream  bool
	wait    time.Duration // how long a long poll waits
	pacer   *pacer

	writeDeadline time.Time
}

// pollFirst fetches the events that are already available when the watch starts.
func (w *watchReply) pollFirst() (err error) {
	if !w.keepPace() {
		return counter.Errorf(counter.InvalidRequest, "the client has disconnected")
	}
	w.batch, err = w.poll()
	return err
}

// poll returns the next batch. If the watch began before the node knew its cluster, poll fails once
// the cluster is known. The client then resumes, and gets cursors that name the cluster.
func (w *watchReply) poll() (watch.Batch, error) {
	batch, err := w.watcher.Poll()
	if w.cluster == 0 && w.handler.clusterTag() != 0 {
		return watch.Batch{}, clusterUnknown()
	}
	return batch, err
}

func (w *watchReply) close() {
	w.watcher.Close()
	w.handler.watchers.Release(w.caller, w.taken)
}

// serve replies until the watch is over.
func (w *watchReply) serve() {
	defer w.close()
	figures := &w.handler.metrics.polls
	if w.stream {
		figures = &w.handler.metrics.streams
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
	header["Cache-Control"] = noStore
	header["Content-Type"] = jsonType
	if stream {
		header["Content-Type"] = streamType
		header["X-Accel-Buffering"] = []string{"no"} // asks nginx to forward each message at once
	}
}

// keepPace waits until the pacer allows the next reply. It returns false if the
// client disconnects meanwhile.
func (w *watchReply) keepPace() bool {
	delay := w.untilExpiry(w.pacer.delay(time.Now(), w.handler.config.WatchInterval))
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
func (w *watchReply) countReply() {
	if len(w.batch.Changes) > 0 && !w.batch.More {
		w.countPoll()
	}
}

// countPoll tells the pacer about a poll. A poll without events counts like a reply: every change
// wakes the watchers of a prefix, even if it affects none of their groups.
func (w *watchReply) countPoll() {
	w.pacer.replied(time.Now(), w.handler.config.WatchInterval)
}

// userRepliesBytesMax limits the large replies that are written to a user under the call limit
// at the same time. Each stays in memory until the client has read it.
const userRepliesBytesMax = 32 << 20

var errUnread = errors.New("the user has too many unread replies")

// write writes a reply, or a part of a stream. After an error the watch must end, and the client
// resumes from its last position.
func (w *watchReply) write(reply []byte) error {
	if len(reply) > bufferBytesMax {
		share := min(int64(len(reply)), userRepliesBytesMax) // a single reply always fits
		if !w.handler.replies.Take(w.caller, share) {
			return errUnread
		}
		defer w.handler.replies.Release(w.caller, share)
	}
	return writePieces(w.w, reply, w.boundWrite)
}

// boundWrite sets the write deadline, so that a client that does not read loses its
// connection. It does so only when less than writeTimeout is left. For many small
// writes, the system call would be a large part of the cost.
func (w *watchReply) boundWrite() {
	now := time.Now()
	if w.writeDeadline.Sub(now) < writeTimeout {
		w.writeDeadline = now.Add(2 * writeTimeout)
		if end := w.expires.Add(expiredTimeout); w.stream && !w.expires.IsZero() && end.Before(w.writeDeadline) {
			w.writeDeadline = end
		}
		_ = http.NewResponseController(w.w).SetWriteDeadline(w.writeDeadline)
	}
}

// bufferBytesMax is the capacity of the largest buffer that is kept for reuse.
const bufferBytesMax = 64 << 10

// takeBuffer returns an empty buffer for a reply. An idle watch holds no buffer.
func (h *Handler) takeBuffer() *[]byte { return h.buffers.Get().(*[]byte) }

// putBuffer makes a buffer available again.
func (h *Handler) putBuffer(buffer *[]byte) {
	if cap(*buffer) <= bufferBytesMax {
		*buffer = (*buffer)[:0]
		h.buffers.Put(buffer)
	}
}
