package serve

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// ownNameWait is how long a starting node waits for the names on which it listens. The name of a
	// new machine or pod often appears in DNS after the node has started.
	ownNameWait  = time.Minute
	ownNameRetry = 500 * time.Millisecond
)

// awaitNames waits until the hosts of all addresses resolve, for at most ownNameWait. It leaves the
// error to the attempt to listen.
func awaitNames(ctx context.Context, lookUp func(context.Context, string) ([]string, error), logger hclog.Logger, addrs ...string) {
	ctx, cancel := context.WithTimeout(ctx, ownNameWait)
	defer cancel()
	for _, addr := range addrs {
		host, _, _ := net.SplitHostPort(addr)
		for first := true; host != "" && ctx.Err() == nil; first = false {
			_, err := lookUp(ctx, host)
			if err == nil {
				break
			}
			if first {
				logger.Warn("waiting for this node's own host name to resolve; if this lasts, check DNS", "name", host, "at_most", ownNameWait.String(), "error", err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(ownNameRetry):
			}
		}
	}
}
