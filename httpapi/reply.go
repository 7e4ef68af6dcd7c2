package httpapi

import (
	"net/http"
	"strconv"
	"time"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/httpapi/internal/original"
	"tally/internal/access/identity"
	"tally/internal/access/service"
)

func (c *call) replyJSON() *counter.Error { return c.reply(http.StatusOK, encode.JSONType) }

// replyPage is like replyJSON for a reply that can be large. Such a reply counts towards the budgets
// of the node and of the caller until it is written. It can be refused, so it must not report a write.
func (c *call) replyPage() *counter.Error {
	if len(c.out) > encode.BufferBytesMax {
		size := service.ReplyCost(c.out)
		if err := c.handler.service.Replies.Take(&c.caller, size); err != nil {
			c.out = nil // frees the page, because the client may not read the error either
			return err
		}
		defer c.handler.service.Replies.Release(&c.caller, size)
	}
	return c.replyJSON()
}

// replyText adds a newline to the text in c.out and sends it.
func (c *call) replyText(status int) *counter.Error {
	c.out = append(c.out, '\n')
	return c.reply(status, encode.TextType)
}

// reply sends c.out. It always returns nil, because a client that has disconnected
// cannot be told of an error.
func (c *call) reply(status int, contentType []string) *counter.Error {
	return c.replyWith(status, contentType, c.out)
}

// largeReplyBytes is the size from which a response repeats its length in X-Tally-Length. Clients
// need the length to leave a slow node, and a proxy that compresses removes Content-Length.
const largeReplyBytes = 16 << 10

// replyWith is like reply, but sends body.
func (c *call) replyWith(status int, contentType []string, body []byte) *counter.Error {
	header := c.w.Header()
	header["Cache-Control"] = encode.NoStore
	if c.cacheControl != nil {
		header["Cache-Control"] = c.cacheControl
	}
	if status == http.StatusOK && c.isPublic() && c.publish(body) {
		status, contentType, body = http.StatusNotModified, nil, nil
	}
	if contentType != nil {
		header["Content-Type"] = contentType
	}
	if contentType != nil && !c.serverAddsLength(body) {
		header["Content-Length"] = []string{strconv.Itoa(len(body))}
	}
	if len(body) >= largeReplyBytes {
		header["X-Tally-Length"] = []string{strconv.Itoa(len(body))}
	}
	if c.caller.UnderLimit() {
		c.setBusy(false) // the client can block the write by not reading
	}
	c.reportDelay()
	c.status = status
	c.boundWrite()
	c.w.WriteHeader(status)
	if len(body) > 0 && c.r.Method != http.MethodHead {
		_ = encode.WritePieces(c.w, body, c.boundWrite)
	}
	return nil
}

// serverAddsLength reports whether net/http adds the Content-Length of a body, which is faster.
func (c *call) serverAddsLength(body []byte) bool {
	const smallBytes = 1024 // net/http promises it for "a few KB"
	return c.conn != nil && len(body) <= smallBytes && c.r.Method != http.MethodHead
}

// boundWrite sets the write deadline. The error is ignored, because only the
// ResponseWriters of tests have no deadlines.
func (c *call) boundWrite() {
	_ = http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(encode.WriteTimeout))
}

// replyError replies with an error as application/problem+json, or in Tencent's format on the
// Tencent-compatible routes.
func (c *call) replyError(e *counter.Error) {
	e = c.handler.markRemoved(e)
	info := e.Code.Info()
	header := c.w.Header()
	switch info.Status {
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		header["Retry-After"] = []string{strconv.FormatInt(encode.RetryAfterSeconds(e.RetryAfter), 10)}
	case http.StatusUnauthorized:
		header["Www-Authenticate"] = []string{identity.Challenge(c.r.Header)}
	}
	encode.SetQuota(header, e.Quota)
	if e.Replayed {
		header["Idempotent-Replayed"] = []string{"true"}
	}
	if c.route.original {
		// The status is 200. The metrics record the error's usual status instead, so that failures
		// remain visible.
		c.out = original.AppendError(c.out[:0], e, c.body, c.r.URL)
		_ = c.replyJSON()
		c.status = info.Status
		return
	}
	definite := info.Definite || c.route.class == reads // a read never changes anything
	c.out = encode.AppendProblem(c.out[:0], e, definite, c.query.quoted, c.caller.RequestID)
	if e.Code == counter.RateLimited && e.Quota != nil {
		c.out = encode.WithCredentialsHash(c.out, c.r.Header.Get("Authorization"), c.r.Header.Get(identity.UserHeader))
	}
	status := info.Status
	if !c.hasUsedItsTime() {
		status = errorStatus(c.r, header, e.Code)
	}
	_ = c.reply(status, encode.ProblemType)
}
