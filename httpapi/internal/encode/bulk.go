package encode

import (
	"net/http"

	"tally/counter"
	"tally/internal/encoding/opjson"
)

// The result of a change in a bulk is the reply to its batch, or {"error"}. Fields replace the
// headers Idempotent-Replayed and Retry-After.

// AppendBulkResult appends {"revision","results","replayed"}.
func AppendBulkResult(out []byte, r *counter.Result, operations []counter.Operation, quoted bool) []byte {
	out = opjson.AppendBatch(out, r, operations, quoted)
	return endBulkResult(out[:len(out)-len("}\n")], r.Replayed)
}

// AppendBulkError appends {"error","retryAfter","replayed"}.
func AppendBulkError(out []byte, e *counter.Error, quoted bool, requestID string) []byte {
	info := e.Code.Info()
	out = AppendProblem(append(out, `{"error":`...), e, info.Definite, quoted, requestID)
	out = out[:len(out)-len("\n")]
	if info.Status == http.StatusServiceUnavailable || info.Status == http.StatusTooManyRequests {
		out = opjson.AppendNumberField(out, "retryAfter", RetryAfterSeconds(e.RetryAfter))
	}
	if e.Code == counter.Overloaded && e.RetryAfter > 0 { // a group's backlog names no time
		out = append(out, `,"busy":true`...)
	}
	return endBulkResult(out, e.Replayed)
}

func endBulkResult(out []byte, replayed bool) []byte {
	if replayed {
		out = append(out, `,"replayed":true`...)
	}
	return append(out, '}')
}
