package encode

import (
	"tally/counter"
	"tally/internal/encoding/opjson"
	"tally/internal/state/query"
)

// AppendResult appends the result of a part: the reply to its single read, without the newline.
func AppendResult(out []byte, p *query.Part, r *query.Result, quoted bool) []byte {
	switch {
	case r.Err != nil:
		return AppendPartError(out, r.Err)
	case p.Kind == query.Counters:
		out = opjson.AppendReading(out, &r.Reading, false, quoted)
		if p.Exclusive == nil {
			return out[:len(out)-1]
		}
		out = append(out[:len(out)-len("}\n")], `,"exclusive":[`...)
		for _, key := range p.Exclusive {
			out = append(opjson.AppendString(out, key), ',')
		}
		return append(out[:len(out)-1], "]}"...)
	case p.Kind == query.Hold:
		return AppendHolds(out, r.Hold, quoted)
	case p.Kind == query.Presence:
		out = opjson.AppendStringField(opjson.AppendString(append(out, `{"group":`...), p.Group), "key", p.Key)
		return append(opjson.AppendStringField(opjson.AppendStringField(out, "user", p.User), "ttl", p.TTL.String()), '}')
	}
	return append(AppendRanks(out, counter.Name{Group: p.Group, Key: p.Key}, &r.Page, quoted), '}')
}

// AppendPartError appends {"error"}.
func AppendPartError(out []byte, e *counter.Error) []byte {
	out = AppendProblem(append(out, `{"error":`...), e, true, false, "")
	return append(out[:len(out)-1], '}')
}
