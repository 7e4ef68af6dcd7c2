package server_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

func TestIDsAreSentOnlyOnRequest(t *testing.T) {
	dir := t.TempDir()
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) { c.DataDir, c.History, c.WatchEventsMax = dir, time.Hour, 10 }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		at := n.Do("POST", "/v1/batch", `{"operations":[{"op":"increase","group":"g","counters":{"a":1}},{"op":"once","group":"g","id":"evt_1","ttl":"1h"}]}`).Revision
		check := func(target string) {
			for query, want := range map[string]string{"": "[{%d increase a }]", "&once=true": "[{%d once  evt_1} {%[1]d increase a }]"} {
				var got struct {
					Events []struct {
						Revision      uint64
						Type, Key, ID string
					}
				}
				reply := n.Do("GET", fmt.Sprint(target, at-1, query), "")
				if err := json.Unmarshal(reply.Body, &got); err != nil || fmt.Sprint(got.Events) != fmt.Sprintf(want, at) {
					t.Errorf("%s%s: got %s", target, query, reply.Body)
				}
			}
		}
		check("/v1/groups/g/watch?key=a&after=")
		check("/v1/watch?prefix=g&cursor=")

		for range 20 { // only the history has the ID after these
			n.Increase("other", "a", 1)
		}
		n.Restart()
		c.WaitLeader()
		check("/v1/watch?prefix=g&cursor=")
	})
}
