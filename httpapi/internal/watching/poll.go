package watching

import (
	"net/http"
	"strconv"
	"time"
)

// servePoll replies when the source has news, when the waiting time is over, or when the source must
// end, for example because the caller's token is no longer accepted. That reply is a normal one, by
// which the client loses nothing. Its next request gets the error.
func (w *reply) servePoll() {
	from := w.source
	for end := time.Now().Add(w.wait); !from.hasNews() && time.Now().Before(end) && from.refusal() == nil; {
		if !from.wait(end) {
			return
		}
		if err := from.fetch(false); err != nil {
			if nodeUnavailable(err) {
				w.w.Header()["Connection"] = []string{"close"}
			}
			break
		}
	}
	if from.hasNews() {
		w.server.polls.replies.Inc()
	}
	buffer := w.server.takeBuffer()
	defer w.server.putBuffer(buffer)
	*buffer = append(from.appendReply(*buffer), '\n')
	w.w.Header()["Content-Length"] = []string{strconv.Itoa(len(*buffer))}
	w.boundWrite()
	w.w.WriteHeader(http.StatusOK)
	_ = w.server.deliver(from.caller(), *buffer, w.writeBody) // the client may have disconnected
	if w.setBusy != nil {
		w.setBusy(false) // the client can block the flush by not reading
	}
	// net/http would write only after the turn of the source, and that is most of the work.
	_ = http.NewResponseController(w.w).Flush()
}
