package httpapi

import (
	"cmp"
	"context"
	"encoding/base64"
	"strconv"

	"tally/counter"
	"tally/internal/access/service"
	"tally/internal/encoding/hint"
	"tally/internal/monitoring/inspect"
)

// readUsage measures the memory of the next groups. The client repeats the request with the cursor of
// the reply until there are no more.
func (c *call) readUsage() *counter.Error {
	after, err := c.pageBefore(isGroup)
	if err != nil {
		return err
	}
	q := inspect.UsageQuery{
		Prefix: *cmp.Or(c.query.prefix, new("")), Separators: cmp.Or(c.query.separators, inspect.DefaultSeparators),
		Depth: cmp.Or(c.query.depth, 1), Limit: cmp.Or(c.query.limit, inspect.DefaultParts), After: after,
	}
	page, err := service.Administer(c.r.Context(), c.handler.service, &c.caller, c.route.action, func(ctx context.Context) (inspect.UsagePage, error) {
		return c.handler.config.Inspector.Usage(ctx, q)
	})
	if err != nil {
		return err
	}
	page.Next = base64.RawURLEncoding.EncodeToString([]byte(page.Next))
	return c.replyValue(page)
}

func (q *parameters) setSeparators(text string) *counter.Error {
	if !inspect.ValidSeparators(text) {
		return counter.Errorf(counter.InvalidRequest, "%s is not a list of separators; send 1 to %d printable ASCII characters", hint.Shorten(text), inspect.SeparatorsMax)
	}
	q.separators = text
	return nil
}

func (q *parameters) setDepth(text string) *counter.Error {
	depth, err := strconv.Atoi(text)
	if err != nil || depth < 1 || depth > inspect.DepthMax {
		return counter.Errorf(counter.InvalidRequest, "%s is not a number from 1 to %d", hint.Shorten(text), inspect.DepthMax)
	}
	q.depth = depth
	return nil
}
