package httpapi

import (
	"cmp"
	"encoding/base64"

	"tally/counter"
	"tally/httpapi/internal/encode"
)

// The routes for holds. A hold is created by an increase or decrease; see package decode.

func (c *call) listHolds() *counter.Error {
	after, err := c.pageBefore(func(end string) bool { return end != "" })
	if err != nil {
		return err
	}
	page, err := c.handler.service.Holds(c.r.Context(), &c.caller, c.group, after, cmp.Or(c.query.limit, listLimit))
	if err != nil {
		return err
	}
	encode.SetQuota(c.w.Header(), page.Quota)
	c.out = appendHolds(c.out, &page, c.query.quoted)
	if size := int64(len(c.out)); size > encode.BufferBytesMax {
		if err := c.handler.service.Replies.Take(&c.caller, size); err != nil {
			c.out = nil // frees the page, because the client may not read the error either
			return err
		}
		defer c.handler.service.Replies.Release(&c.caller, size)
	}
	return c.replyJSON()
}

// appendHolds appends {"group","revision","holds","next"}. "next" is absent if there are no more.
func appendHolds(out []byte, page *counter.HoldPage, quoted bool) []byte {
	out = encode.AppendHead(out, page.Group, page.Revision)
	out = append(out, `,"holds":[`...)
	for i, h := range page.Holds {
		if i > 0 {
			out = append(out, ',')
		}
		out = encode.AppendString(append(out, `{"hold":`...), h.ID)
		out = encode.AppendKeyValue(out, counter.Counter{Key: h.Key, Value: h.Amount}, quoted)
		out = encode.AppendStringField(out, "expires", counter.TimeText(h.ExpiresMs))
		out = append(out, '}')
	}
	out = append(out, ']')
	if page.More {
		out = encode.AppendStringField(out, "next", base64.RawURLEncoding.EncodeToString([]byte(page.Cursor)))
	}
	return append(out, "}\n"...)
}

// endHold returns the handler that confirms or releases a hold.
func endHold(kind counter.Kind) func(*call) *counter.Error {
	return func(c *call) *counter.Error {
		operation := counter.Operation{Kind: kind, Group: c.group, Hold: c.id}
		result, err := c.Propose(&counter.Mutation{Operations: []counter.Operation{operation}})
		if err != nil {
			return err
		}
		c.out = encode.AppendChange(c.out, &result, &operation, false, false)
		return c.replyJSON()
	}
}
