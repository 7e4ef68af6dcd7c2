package httpapi

import (
	"cmp"
	"encoding/base64"
	"strconv"

	"tally/counter"
	"tally/identity"
)

// The routes for holds. A hold is created by an increase or decrease; see changebody.go.

func (c *call) listHolds() *counter.Error {
	if err := c.handler.CheckGroup(c.group); err != nil {
		return err.WithParam("group")
	}
	if err := c.principal.CheckGroup(identity.Read, c.group); err != nil {
		return err
	}
	after := ""
	if cursor := c.query.cursor; cursor != nil {
		decoded, err := base64.RawURLEncoding.DecodeString(*cursor)
		if err != nil || len(decoded) == 0 {
			return notACursor(*cursor)
		}
		after = string(decoded)
	}
	ctx, cancel := c.context()
	defer cancel()
	page, err := c.handler.config.Backend.Holds(ctx, c.caller, c.group, after, cmp.Or(c.query.limit, listLimit))
	if err != nil {
		return c.asError(err)
	}
	c.setQuota(page.Quota)
	c.out = appendHolds(c.out, &page, c.query.quoted)
	if size := int64(len(c.out)); size > bufferBytesMax {
		if !c.handler.replies.Take(c.caller, size) {
			c.out = nil // frees the page, because the client may not read the error either
			return counter.Errorf(counter.Overloaded, "you have too many large replies that are not read yet; read them first")
		}
		defer c.handler.replies.Release(c.caller, size)
	}
	return c.replyJSON()
}

// appendHolds appends {"group","revision","holds","next"}. "next" is absent if there are no more.
func appendHolds(out []byte, page *counter.HoldPage, quoted bool) []byte {
	out = append(out, `{"group":`...)
	out = appendString(out, page.Group)
	out = append(out, `,"revision":`...)
	out = strconv.AppendUint(out, page.Revision, 10)
	out = append(out, `,"holds":[`...)
	for i, h := range page.Holds {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, `{"hold":`...)
		out = appendString(out, h.ID)
		out = appendKeyValue(out, counter.Counter{Key: h.Key, Value: h.Amount}, quoted)
		out = appendStringField(out, "expires", counter.TimeText(h.ExpiresMs))
		out = append(out, '}')
	}
	out = append(out, ']')
	if page.More {
		out = appendStringField(out, "next", base64.RawURLEncoding.EncodeToString([]byte(page.Cursor)))
	}
	return append(out, "}\n"...)
}

// endHold returns the handler that confirms or releases a hold.
func endHold(kind counter.Kind) func(*call) *counter.Error {
	return func(c *call) *counter.Error {
		operation := counter.Operation{Kind: kind, Group: c.group, Hold: c.id}
		result, err := c.propose(&counter.Mutation{Operations: []counter.Operation{operation}})
		if err != nil {
			return err
		}
		c.out = appendChange(c.out, &result, &operation, false, false)
		return c.replyJSON()
	}
}
