package encode

import (
	"tally/counter"
	"tally/internal/encoding/opjson"
)

// AppendHolds appends {"group","revision","holds","next"}. "next" is absent if there are no more.
func AppendHolds(out []byte, page *counter.HoldPage, quoted bool) []byte {
	out = opjson.AppendHead(out, page.Group, page.Revision)
	out = append(out, `,"holds":[`...)
	for _, h := range page.Holds {
		out = opjson.AppendString(append(opjson.Comma(out), `{"hold":`...), h.ID)
		out = opjson.AppendKeyValue(out, counter.Counter{Key: h.Key, Value: h.Amount}, quoted)
		out = opjson.AppendStringField(out, "expires", counter.TimeText(h.ExpiresMs))
		out = append(out, '}')
	}
	return append(AppendNext(append(out, ']'), page.More, page.Cursor), '}')
}
