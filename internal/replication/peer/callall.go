package peer

import (
	"context"
	"time"
)

// CallAll is like [Port.Call] for many requests, which are written together. It returns when each
// has its reply or its error. For the other node they are separate calls.
func (p *Port) CallAll(ctx context.Context, nodeID string, method Method, payloads [][]byte) ([][]byte, []error) {
	start := time.Now()
	replies, errs := make([][]byte, len(payloads)), make([]error, len(payloads))
	calls := make([]begun, len(payloads))
	conn, unconnected := p.connect(ctx, nodeID)
	for i, payload := range payloads {
		if unconnected != nil {
			errs[i] = notSent(unconnected)
		} else if errs[i] = checkPayload(payload); errs[i] == nil {
			calls[i], errs[i] = conn.begin(ctx, method, payload)
		}
	}
	for i := range calls {
		if errs[i] == nil {
			replies[i], errs[i] = conn.await(ctx, calls[i])
		}
		p.metrics.called(start, errs[i])
	}
	return replies, errs
}
