package server_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

func TestWatchersPauseOnlyForRequests(t *testing.T) {
	for name, test := range map[string]struct {
		pauses bool
		header map[string]string
	}{
		"no request": {},
		"a service":  {pauses: true},
		"a user":     {pauses: true, header: map[string]string{identity.UserHeader: "ann"}},
	} {
		t.Run(name, func(t *testing.T) {
			options := clustertest.Options{Configure: func(c *server.Config) { c.CPUs = 1 }}
			clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
				const commitTime = 100 * time.Millisecond
				var running sync.WaitGroup
				defer running.Wait()
				leader := c.WaitLeader()
				c.WaitAgree()
				for _, follower := range c.Others(leader) {
					c.Delay(leader, follower, commitTime)
				}
				var finished atomic.Int64
				for range costlyWatchers {
					running.Go(func() {
						watchTwoChanges(t.Context(), leader)
						finished.Add(1)
					})
				}
				time.Sleep(time.Second)

				leader.Increase("room", "likes", 1) // after this event, the watchers owe a pause
				if test.pauses {
					running.Go(func() {
						time.Sleep(commitTime * 3 / 4) // so it outlasts the next change
						leader.DoWith(test.header, "POST", "/v1/groups/other/counters/n/increase", "")
					})
				}
				leader.Increase("room", "likes", 1)
				time.Sleep(commitTime / 2)
				if paused := finished.Load() < costlyWatchers; paused != test.pauses {
					t.Errorf("%d of %d watchers have the second event", finished.Load(), costlyWatchers)
				}
			})
		})
	}
}

// So many watchers owe a pause of a second for one event.
const costlyWatchers = 50

func watchTwoChanges(ctx context.Context, n *clustertest.Node) {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	request := httptest.NewRequestWithContext(ctx, "GET", "/v1/groups/room/watch", nil)
	request.Header.Set("Accept", "text/event-stream")
	n.Process().Handler().ServeHTTP(costlyWriter{httptest.NewRecorder(), leave}, request)
}

// costlyWriter takes time for each message, because real work takes no virtual time.
type costlyWriter struct {
	*httptest.ResponseRecorder
	leave func()
}

func (w costlyWriter) Flush() {
	time.Sleep(5 * time.Millisecond)
	if strings.Contains(w.Body.String(), `"value":2`) {
		w.leave()
	}
}
