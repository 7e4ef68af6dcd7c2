package encode

import (
	"strconv"

	"tally/counter"
	"tally/internal/encoding/opjson"
)

// problemTypePrefix, followed by the error code, forms a problem's "type" (RFC 9457, 3.1.1). It is
// a URN, because a path would be a different URI on every node.
const problemTypePrefix = "urn:tally:error:"

// AppendProblem appends a Problem object as defined in docs/openapi.yaml. Fields that do not apply
// are absent.
func AppendProblem(out []byte, e *counter.Error, definite, quoted bool, requestID string) []byte {
	info := e.Code.Info()
	out = opjson.AppendString(append(out, `{"type":`...), problemTypePrefix+string(info.Code))
	out = opjson.AppendStringField(out, "title", info.Title)
	out = opjson.AppendNumberField(out, "status", info.Status)
	out = opjson.AppendStringField(out, "detail", e.Detail)
	out = opjson.AppendStringField(out, "code", string(info.Code))
	if info.ErrorCode != 0 {
		out = opjson.AppendNumberField(out, "errorCode", info.ErrorCode)
	}
	out = strconv.AppendBool(append(out, `,"definite":`...), definite)
	if e.Key != "" {
		out = opjson.AppendKeyValue(out, counter.Counter{Key: e.Key, Value: e.Value}, quoted)
	} else if e.Code == counter.ConditionFailed {
		out = opjson.AppendValue(append(out, `,"value":`...), e.Value, quoted)
	}
	if e.ExpiresMs != 0 {
		out = opjson.AppendStringField(out, "expires", counter.TimeText(e.ExpiresMs))
	}
	if e.EarliestMs != 0 {
		out = opjson.AppendStringField(out, "earliest", counter.TimeText(e.EarliestMs))
	}
	if e.Revision != 0 {
		out = opjson.AppendNumberField(out, "revision", e.Revision)
	}
	if e.ServerTimeMs != 0 {
		out = opjson.AppendNumberField(out, "serverTimeMs", e.ServerTimeMs)
	}
	if e.Removed {
		out = append(out, `,"removed":true`...)
	}
	if e.Leader != nil {
		out = opjson.AppendString(append(out, `,"leader":{"id":`...), e.Leader.ID)
		out = opjson.AppendStringField(out, "url", e.Leader.URL)
		out = append(out, '}')
	}
	out = opjson.AppendStringField(out, "param", e.Param)
	if e.Operation != nil {
		out = opjson.AppendNumberField(out, "operation", *e.Operation)
	}
	out = opjson.AppendStringField(out, "requestId", requestID)
	return append(out, "}\n"...)
}
