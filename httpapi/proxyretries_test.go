package httpapi_test

import (
	"net/http"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

// A proxy retries a 502 with the whole timeout again, so the caller would give up before the response.
func TestProxyIsNotAskedToRetryAReadThatHasUsedItsTime(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		alone := c.Others(c.WaitLeader())[0]
		c.Isolate(alone)
		for _, timeout := range []string{"2s", "100ms", "1h"} {
			header := map[string]string{"X-Tally-Proxy-Retries": "true", "X-Tally-Timeout": timeout}
			began := time.Now()
			reply := alone.DoWith(header, http.MethodGet, "/v1/groups/g/counters", "")
			if reply.Status != http.StatusServiceUnavailable || reply.Code != counter.NoLeader {
				t.Errorf("timeout %q: got %v after %v", timeout, reply, time.Since(began))
			}
		}
	})
}

// A node needs some seconds to notice that it is cut off. Until then, a read waits for its whole time.
func TestANodeThatHasJustLostItsLinkLetsAProxyRetryAReadWithoutATimeout(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		alone := c.Others(c.WaitLeader())[0]
		c.Isolate(alone)
		reply := alone.DoWith(map[string]string{"X-Tally-Proxy-Retries": "redirect"}, http.MethodGet, "/v1/groups/g/counters", "")
		if reply.Status != http.StatusBadGateway || reply.Header.Get("X-Accel-Redirect") != "@retry" {
			t.Errorf("got %v with %v", reply, reply.Header)
		}
	})
}

func TestANodeThatIsCutOffLetsAProxyRetryAtOnce(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		alone := c.Others(c.WaitLeader())[0]
		c.WaitAgree()
		c.Isolate(alone)
		time.Sleep(20 * time.Second)
		for value, redirect := range map[string]string{"true": "", "redirect": "@retry"} {
			header, began := map[string]string{"X-Tally-Proxy-Retries": value}, time.Now()
			reply := alone.DoWith(header, http.MethodGet, "/v1/groups/g/counters", "")
			if reply.Status != http.StatusBadGateway || reply.Header.Get("X-Accel-Redirect") != redirect || time.Since(began) > time.Second {
				t.Errorf("%s: got %v with %v after %v", value, reply, reply.Header, time.Since(began))
			}
			if stale := alone.DoWith(header, http.MethodGet, "/v1/groups/g/counters?consistency=stale", ""); !stale.OK() {
				t.Errorf("%s: a stale read: %v", value, stale)
			}
		}
	})
}
