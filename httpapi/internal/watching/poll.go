package watching

import (
	"errors"
	"net/http"
	"strconv"
	"time"

	"tally/counter"
	"tally/httpapi/internal/encode"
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
	err := w.server.deliver(from.caller(), *buffer, func(body []byte) error { return w.respond(http.StatusOK, body) })
	if refusal, refused := errors.AsType[*counter.Error](err); refused { // after other errors, the client is gone
		*buffer = encode.AppendProblem(nil, refusal, true, false, from.caller().RequestID)
		w.w.Header()["Content-Type"] = encode.ProblemType
		w.w.Header().Set("Retry-After", strconv.FormatInt(encode.RetryAfterSeconds(refusal.RetryAfter), 10))
		_ = w.respond(refusal.Code.Info().Status, *buffer)
	}
	if w.setBusy != nil {
		w.setBusy(false) // the client can block the flush by not reading
	}
	// net/http would write only after the turn of the source, and that is most of the work.
	_ = http.NewResponseController(w.w).Flush()
}

func (w *reply) respond(status int, body []byte) error {
	w.w.Header()["Content-Length"] = []string{strconv.Itoa(len(body))}
	w.boundWrite()
	w.w.WriteHeader(status)
	return w.writeBody(body)
}
