//go:build upgrade

package upgrade

import (
	"sync"
	"testing"

	"tally/internal/testkit/await"
)

// TestSharedRequests makes concurrent calls through a leader of the release, and through a follower
// of the checkout, which forwards bulk requests to that leader.
func TestSharedRequests(t *testing.T) {
	t.Parallel()
	release := newestRelease(t)
	const callers, rounds = 50, 3
	c := startCluster(t, newNodes(t, release, "serve"))
	c.stop(c.nodes[1])
	c.start(c.nodes[1], *checkout)
	c.awaitReady(c.nodes[1])
	id := c.memberID(c.nodes[0])
	await.True(t, "a leader of the release", func() bool {
		status, err := c.client.TransferLeadership(t.Context(), id)
		return err == nil && status.Leader != nil && status.Leader.ID == id
	})
	var running sync.WaitGroup
	for i := range 2 * callers {
		calls := c.direct[i%2]
		running.Go(func() {
			for range rounds {
				added, err := calls.Counter("shared", "n").Add(t.Context(), 1)
				if read, failure := calls.Counter("shared", "n").Get(t.Context()); err != nil || failure != nil || read < added {
					t.Errorf("added up to %d (%v), and read %d (%v)", added, err, read, failure)
				}
			}
		})
	}
	running.Wait()
	if got, err := c.client.Counter("shared", "n").Get(t.Context()); got != 2*callers*rounds || err != nil {
		t.Errorf("got %d, %v; want %d", got, err, 2*callers*rounds)
	}
}
