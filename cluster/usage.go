package cluster

import (
	"context"
	"strings"

	"tally/counter"
	"tally/internal/monitoring/inspect"
)

// Usage returns fsm.Machine.Usage of this node. The read is
// linearizable and not rate-limited.
func (n *Node) Usage(ctx context.Context, q inspect.UsageQuery) (inspect.UsagePage, error) {
	if _, err := n.admitRead(ctx, counter.Caller{}, false); err != nil {
		return inspect.UsagePage{}, err
	}
	page := n.machine.Usage(q)
	page.State.BytesMax = int64(min(n.config.StateBytesMax, 1<<63-1))
	page.PrefixQuotas = n.quotasOf(q.Prefix)
	for i, part := range page.Parts {
		for _, quota := range n.quotasOf(part.Prefix) {
			if quota.Prefix == part.Prefix {
				page.Parts[i].Quota = &quota
			}
		}
	}
	for _, quota := range n.nearlyFull() {
		if len(page.Quotas) < q.Limit && (strings.HasPrefix(quota.Prefix, q.Prefix) || strings.HasPrefix(q.Prefix, quota.Prefix)) {
			page.Quotas = append(page.Quotas, quota)
		}
	}
	return page, nil
}
