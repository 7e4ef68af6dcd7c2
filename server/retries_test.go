package server_test

import (
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
)

func TestOrdinaryKeyOutlastsTenMinutes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		send := func(key, want string) {
			t.Helper()
			for name, form := range changeForms {
				if body := string(form(c.WaitLeader(), name+key, "increase", name, 1, `"min":0`).Body); !strings.Contains(body, want) {
					t.Errorf("%s with the key %s: got %s, want %s in it", name, key, body, want)
				}
			}
		}
		send("order-17", `"counters":{"n":1}`)
		time.Sleep(11 * time.Minute)
		send("order-18", `"counters":{"n":2}`)
		send("order-17", `"counters":{"n":1}`)
	})
}
