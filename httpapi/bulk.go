package httpapi

import (
	"cmp"
	"net/http"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/internal/access/service"
	"tally/internal/encoding/opjson"
	"tally/internal/monitoring/traffic"
)

// bulk applies many independent changes. Its status is 200 whatever became of them.
func (c *call) bulk() *counter.Error {
	s := c.handler.service
	changes, err := c.body.BulkBody(s.ChangesMax(&c.caller), s.OperationsMax(&c.caller))
	if err != nil {
		return err
	}
	if err := s.ChangeAll(c.r.Context(), &c.caller, changes); err != nil {
		return err
	}
	var limited *counter.Error
	var quota *counter.Quota
	applied := 0
	c.out = append(c.out, `{"results":[`...)
	for i := range changes {
		change := &changes[i]
		items := max(1, len(change.Mutation.Operations))
		c.items += items
		c.out = opjson.Comma(c.out)
		if change.Err == nil {
			c.out = encode.AppendBulkResult(c.out, &change.Result, change.Mutation.Operations, c.query.quoted)
			quota = lower(quota, change.Result.Quota)
			applied++
			continue
		}
		c.out = encode.AppendBulkError(c.out, change.Err, c.query.quoted, c.caller.RequestID)
		quota = lower(quota, change.Err.Quota)
		c.handler.metrics.countChanges(change.Err.Code.Info().Status, 1)
		c.countCalls(traffic.Calls{Refused: items, Code: change.Err.Code})
		if change.Err.Code == counter.RateLimited {
			limited = change.Err
		}
	}
	c.out = append(c.out, "]}\n"...)
	c.handler.metrics.countChanges(http.StatusOK, applied)
	encode.SetQuota(c.w.Header(), quota)
	if limited != nil {
		service.DelayRefusal(c.r.Context(), limited, func() { c.setBusy(false) })
	}
	return c.replyJSON()
}

// lower returns the quota with fewer remaining calls. Either can be nil.
func lower(a, b *counter.Quota) *counter.Quota {
	if a != nil && b != nil && b.Remaining < a.Remaining {
		return b
	}
	return cmp.Or(a, b)
}
