//go:build upgrade

package upgrade

import (
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server"
	"tally/server/servertest"
)

// TestResetTime opens a cluster that a release has restored with --reset-time. Its state has moved
// deadlines, and keeps idempotency keys from the future among the deduplication IDs.
func TestResetTime(t *testing.T) {
	t.Parallel()
	release := newestRelease(t)
	backup, nodes := filepath.Join(t.TempDir(), "backup"), newNodes(t)[:1]
	n := nodes[0]
	c := &cluster{t: t, nodes: nodes}
	future := time.Now().Add(8 * time.Hour)
	// Only a node inside the test can have a wrong clock.
	inFuture := func(config *server.Config) { config.Clock = func() time.Time { return future } }
	like := func(node *servertest.Node, made time.Time) error {
		key := fmt.Sprintf("%08x-%04x-7000-8000-000000000000", made.UnixMilli()>>16, made.UnixMilli()&0xffff)
		_, err := node.Client().Increase(t.Context(), "post", map[string]int64{"likes": 1}, client.IdempotencyKey(key))
		return err
	}

	ahead := servertest.Start(t, inFuture, func(config *server.Config) {
		config.HighestLevel = 7 // so that 0.22.0 can read the backup
	})
	if err := like(ahead, future); err != nil {
		t.Fatal(err)
	}
	hour := counter.Expiry{Rule: counter.ExpireAfter, Ms: time.Hour.Milliseconds()}
	seat := []counter.Counter{{Key: "seats", Value: 1}}
	changes := append(changesOfLevel6("ahead"), change{operations: []counter.Operation{
		{Kind: counter.Increase, Group: "expiring", Counters: seat, Expiry: hour},
		{Kind: counter.Increase, Group: "held", Counters: seat, Hold: "cart", Expiry: hour},
		{Kind: counter.Contribute, Group: "contributed", Counters: seat, Contributor: "ann", Expiry: hour},
	}})
	writer := c.connect("writer", []string{ahead.URL()}, client.WithoutDiscovery())
	for i := range changes {
		changes[i].key = fmt.Sprint("no-uuid-", i) // only such keys keep their results through a reset
		changes[i].result = c.send(writer, changes[i])
	}
	output(t, release, "backup", backup, "--endpoints", ahead.URL(), "--timeout", callTimeout.String())

	restoreCopy(t, release, backup, n, "--reset-time")
	c.serve(release, nodes)
	c.client = c.connect("writer", []string{n.URL()}, client.WithoutDiscovery())
	c.tally(release, "cluster", "level", "hold")
	changes = append(changes, c.write(c.client, "after")...)
	data := c.read()
	c.kill(n)

	c.serve(*checkout, nodes)
	c.retry(c.client, changes)
	c.wantIDs(changes)
	if got := c.read(); !reflect.DeepEqual(got, data) {
		t.Errorf("the data is\n%+v, want\n%+v", got, data)
	}
	c.stop(n)

	t.Log("the clock reaches the old log time")
	later := servertest.Start(t, inFuture, func(config *server.Config) {
		config.NodeID, config.DataDir, config.PeerAddr = n.ID, n.DataDir, n.PeerAddr
	})
	later.Advance(0)
	if err := like(later, future); !errors.Is(err, counter.IdempotencyKeyExpired) {
		t.Errorf("the retry of a write from before the reset gave %v", err)
	}
	if err := like(later, future.Add(time.Millisecond)); err != nil {
		t.Errorf("a new write gave %v", err)
	}
	for _, group := range []string{"expiring", "held", "contributed"} {
		if got, err := later.Client().Get(t.Context(), group); err != nil || got.Value("seats") != 0 {
			t.Errorf("after its moved deadline, %s has %v, %v; want no seats", group, got.Counters, err)
		}
	}
}
