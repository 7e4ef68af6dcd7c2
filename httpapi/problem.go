package httpapi

import (
	"net/http"
	"strconv"
	"time"

	"tally/counter"
	"tally/identity"
)

// problemTypePrefix, followed by the error code, forms a problem's "type" (RFC 9457, 3.1.1). It is
// a URN, because a path would be a different URI on every node.
const problemTypePrefix = "urn:tally:error:"

// replyError replies with an error as application/problem+json, or in Tencent's format on the
// Tencent-compatible routes.
func (c *call) replyError(e *counter.Error) {
	info := e.Code.Info()
	header := c.w.Header()
	switch info.Status {
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		header["Retry-After"] = []string{strconv.FormatInt(retryAfterSeconds(e.RetryAfter), 10)}
	case http.StatusUnauthorized:
		header["Www-Authenticate"] = []string{identity.Challenge(c.r.Header)}
	}
	c.setQuota(e.Quota)
	if e.Replayed {
		header["Idempotent-Replayed"] = []string{"true"}
	}
	if c.route.original {
		originalCall{c}.replyError(e)
		return
	}
	c.out = appendProblem(c.out[:0], e, c.definite(info), c.query.quoted, c.requestID)
	_ = c.reply(info.Status, problemType)
}

// retryAfterSeconds rounds up, because a retry that comes too early fails.
func retryAfterSeconds(wait time.Duration) int64 {
	return max(1, int64((wait+time.Second-1)/time.Second))
}

// definite reports whether the request certainly changed nothing. A read never
// changes anything, whatever the error.
func (c *call) definite(info counter.CodeInfo) bool {
	return info.Definite || c.route.class == reads
}

// appendProblem appends a Problem object as defined in docs/openapi.yaml. Fields that do not apply
// are absent.
func appendProblem(out []byte, e *counter.Error, definite, quoted bool, requestID string) []byte {
	info := e.Code.Info()
	out = append(out, `{"type":`...)
	out = appendString(out, problemTypePrefix+string(info.Code))
	out = appendStringField(out, "title", info.Title)
	out = append(out, `,"status":`...)
	out = strconv.AppendInt(out, int64(info.Status), 10)
	out = appendStringField(out, "detail", e.Detail)
	out = appendStringField(out, "code", string(info.Code))
	if info.ErrorCode != 0 {
		out = append(out, `,"errorCode":`...)
		out = strconv.AppendInt(out, int64(info.ErrorCode), 10)
	}
	out = append(out, `,"definite":`...)
	out = strconv.AppendBool(out, definite)
	if e.Key != "" {
		out = appendKeyValue(out, counter.Counter{Key: e.Key, Value: e.Value}, quoted)
	}
	if e.Revision != 0 {
		out = append(out, `,"revision":`...)
		out = strconv.AppendUint(out, e.Revision, 10)
	}
	if e.ServerTimeMs != 0 {
		out = append(out, `,"serverTimeMs":`...)
		out = strconv.AppendInt(out, e.ServerTimeMs, 10)
	}
	if e.Leader != nil {
		out = append(out, `,"leader":{"id":`...)
		out = appendString(out, e.Leader.ID)
		out = appendStringField(out, "url", e.Leader.URL)
		out = append(out, '}')
	}
	out = appendStringField(out, "param", e.Param)
	if e.Operation != nil {
		out = append(out, `,"operation":`...)
		out = strconv.AppendInt(out, int64(*e.Operation), 10)
	}
	out = appendStringField(out, "requestId", requestID)
	return append(out, "}\n"...)
}
