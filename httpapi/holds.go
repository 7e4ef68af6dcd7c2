package httpapi

import (
	"cmp"

	"tally/counter"
	"tally/httpapi/internal/encode"
)

// The reads of holds. changeGroup creates and ends them.

func (c *call) listHolds() *counter.Error {
	after, err := c.pageBefore(isNotEmpty)
	if err != nil {
		return err
	}
	page, err := c.handler.service.Holds(c.r.Context(), &c.caller, c.group, after, cmp.Or(c.query.limit, listLimit))
	if err != nil {
		return err
	}
	encode.SetQuota(c.w.Header(), page.Quota)
	c.out = append(encode.AppendHolds(c.out, &page, c.query.quoted), '\n')
	return c.replyPage()
}

func (c *call) readHold() *counter.Error {
	reply, err := c.handler.service.Hold(c.r.Context(), &c.caller, c.group, c.id)
	if err != nil {
		return err
	}
	encode.SetQuota(c.w.Header(), reply.Quota)
	result := &reply.Results[0]
	if result.Err != nil {
		return result.Err
	}
	c.out = append(encode.AppendHolds(c.out, result.Hold, c.query.quoted), '\n')
	return c.replyPage()
}
