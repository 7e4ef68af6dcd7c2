package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// sendGuarded sends a change with an ID and a condition on its group, each before or after it.
func (c *client) sendGuarded(ctx context.Context, change history.Part) {
	once := history.Part{Kind: history.Once, Group: change.Group, ID: fmt.Sprint("event-", c.random.IntN(deliveredIDs)), TTL: "1s"}
	parts := []history.Part{change}
	for _, guard := range []history.Part{once, c.condition(ctx, change.Group, change.Counters[0].Key)} {
		parts = slices.Insert(parts, c.random.IntN(len(parts)+1), guard)
	}
	c.do(ctx, history.Op{Kind: history.Batch, Parts: parts})
}

// condition returns a require that is met some of the time.
func (c *client) condition(ctx context.Context, group, key string) history.Part {
	p := history.Part{Kind: history.Require, Group: group}
	switch c.random.IntN(5) {
	case 0:
		_, reply := c.one(ctx, history.Part{Kind: history.Read, Group: group})
		p.IfRevision = &reply.ModRevision
	case 1:
		p.Counters = []history.Counter{{Key: "none"}, {Key: key}}
	case 2:
		p.Keys, p.Min = []string{key}, new(c.random.Int64N(boundedMax))
	case 3:
		p.Keys, p.Max = []string{"none", key}, new(c.random.Int64N(boundedMax))
	default:
		p.Contributor = contribution(c.random, group, []string{"k0", "k1", "k2"}).Contributor
		p.All, p.Min, p.Max = true, new(int64), new(int64)
	}
	return p
}

// holdQuery returns the body of a query for one hold. Unlike the single read, a query has a revision
// even if the hold is missing. The second part adds the modRevision, which every read has.
func holdQuery(p *history.Part) []byte {
	return fmt.Appendf(nil, `{"reads":[{"group":%s,"hold":%s},{"group":%[1]s}]}`, appendText(nil, p.Group), appendText(nil, p.Hold))
}

// decodeHold decodes the reply to a holdQuery. The counters of c are the amounts of the hold.
func decodeHold(body []byte, c *content) error {
	var reply struct {
		Revision uint64
		Results  [2]struct {
			Group       string
			ModRevision uint64
			Error       struct{ Code string }
			Holds       []struct {
				Key     string
				Value   int64
				Expires time.Time
			}
		}
	}
	if err := json.Unmarshal(body, &reply); err != nil {
		return err
	}
	hold, group := &reply.Results[0], &reply.Results[1]
	if len(hold.Holds) == 0 && hold.Error.Code != "hold_not_found" {
		return fmt.Errorf("a missing hold has the error %q", hold.Error.Code)
	}
	c.Group, c.Revision, c.ModRevision = group.Group, reply.Revision, group.ModRevision
	c.Counters, c.Expires = map[string]int64{}, map[string]time.Time{}
	for _, h := range hold.Holds {
		c.Counters[h.Key], c.Expires[h.Key] = h.Value, h.Expires
	}
	return nil
}
