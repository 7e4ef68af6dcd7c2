//go:build linux

package shipped

import (
	"context"
	"fmt"
	"time"

	"tally/jepsen-lite/internal/proc"
)

// cutSocket is the transport of a client whose sockets relay.mjs cuts.
const cutSocket = "cut"

// cutTimeout is how long a healthy cluster may take to answer two changes on sockets.
const cutTimeout = time.Minute

// addCutClient adds a JavaScript client that makes changes on sockets, and loses their responses.
// The other clients keep their sockets, because a cut would help them to leave a bad node.
func (s *Suite) addCutClient(ctx context.Context, route string, endpoints []string) error {
	if s.nodeJS == nil {
		return nil
	}
	c, err := newJSClient(ctx, s.nodeJS, endpoints, cutSocket)
	if err != nil {
		return err
	}
	s.cutClients = append(s.cutClients, c)
	s.addTask(user{name: "js-cut/" + route, route: route, library: c}, "changes", (*task).change)
	return nil
}

// awaitCut waits until the client has got one change's response on a socket, and has lost another's.
// A client that silently used HTTP would pass all checks. Nodes without --socket-requests are excused.
func (c *jsClient) awaitCut(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cutTimeout)
	defer cancel()
	for {
		a, err := c.ask(ctx, request{Call: "cuts"})
		if err != nil {
			return fmt.Errorf("wait for changes on a socket of %v: %w", c.endpoints, err)
		}
		if a.Value > 0 || a.OnlyHTTP {
			return nil
		}
		if !proc.Sleep(ctx, lookInterval) {
			return fmt.Errorf("no socket of %v has carried changes: %w", c.endpoints, context.Cause(ctx))
		}
	}
}
