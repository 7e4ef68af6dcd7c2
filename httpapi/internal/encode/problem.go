package encode

import (
	"strconv"

	"tally/counter"
)

// problemTypePrefix, followed by the error code, forms a problem's "type" (RFC 9457, 3.1.1). It is
// a URN, because a path would be a different URI on every node.
const problemTypePrefix = "urn:tally:error:"

// AppendProblem appends a Problem object as defined in docs/openapi.yaml. Fields that do not apply
// are absent.
func AppendProblem(out []byte, e *counter.Error, definite, quoted bool, requestID string) []byte {
	info := e.Code.Info()
	out = AppendString(append(out, `{"type":`...), problemTypePrefix+string(info.Code))
	out = AppendStringField(out, "title", info.Title)
	out = AppendNumberField(out, "status", info.Status)
	out = AppendStringField(out, "detail", e.Detail)
	out = AppendStringField(out, "code", string(info.Code))
	if info.ErrorCode != 0 {
		out = AppendNumberField(out, "errorCode", info.ErrorCode)
	}
	out = strconv.AppendBool(append(out, `,"definite":`...), definite)
	if e.Key != "" {
		out = AppendKeyValue(out, counter.Counter{Key: e.Key, Value: e.Value}, quoted)
	}
	if e.Revision != 0 {
		out = AppendNumberField(out, "revision", e.Revision)
	}
	if e.ServerTimeMs != 0 {
		out = AppendNumberField(out, "serverTimeMs", e.ServerTimeMs)
	}
	if e.Leader != nil {
		out = AppendString(append(out, `,"leader":{"id":`...), e.Leader.ID)
		out = AppendStringField(out, "url", e.Leader.URL)
		out = append(out, '}')
	}
	out = AppendStringField(out, "param", e.Param)
	if e.Operation != nil {
		out = AppendNumberField(out, "operation", *e.Operation)
	}
	out = AppendStringField(out, "requestId", requestID)
	return append(out, "}\n"...)
}
