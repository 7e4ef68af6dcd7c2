package peer_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/replication/peer"
	"tally/internal/testkit/metrictest"
	"tally/internal/testkit/peertest"
)

func TestCallAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n2")
		registry := prometheus.NewRegistry()
		n1 := c.open("n1", func(config *peer.Config) { config.Registerer = registry })
		payloads := [][]byte{make([]byte, peer.PayloadBytesMax+1)}
		for i := range 1000 {
			payloads = append(payloads, fmt.Append(nil, i))
		}
		replies, errs := n1.CallAll(peertest.Within(time.Second), "n2", peertest.Echo, payloads)
		if !errors.Is(errs[0], peer.ErrNotSent) {
			t.Errorf("a request that is too large: %v", errs[0])
		}
		for i := 1; i < len(payloads); i++ {
			if errs[i] != nil || string(replies[i]) != string(payloads[i]) {
				t.Errorf("reply %q to %q, error %v", replies[i], payloads[i], errs[i])
			}
		}
		if writes := metrictest.Value(t, registry, "tally_peer_frames_per_write"); writes > 500 {
			t.Errorf("1000 calls took %v writes", writes)
		}
		for node, want := range map[string]outcome{"n2": indefinite, "n3": definite} {
			if _, errs := n1.CallAll(peertest.Within(time.Second), node, methodNever, payloads[1:3]); outcomeOf(errs[0]) != want || outcomeOf(errs[1]) != want {
				t.Errorf("%s: got %v, want %s", node, errs, want)
			}
		}
	})
}
