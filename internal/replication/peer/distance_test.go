package peer_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/replication/peer"
	"tally/internal/testkit/peertest"
)

// callAcross makes the first call between two nodes with TLS.
func callAcross(t *testing.T, roundTrip, heartbeatTimeout time.Duration) (err error) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		issue(t, dir, "n1", "n2")
		c := newCluster(t)
		c.Network.Delay("n1", "n2", roundTrip/2)
		c.Network.Delay("n2", "n1", roundTrip/2)
		open := func(id string) *peer.Port {
			return c.open(id, func(config *peer.Config) {
				tlsOf(dir, id)(config)
				config.HeartbeatTimeout = heartbeatTimeout
			})
		}
		open("n2")
		_, err = open("n1").Call(t.Context(), "n2", peertest.Echo, []byte("hi"))
	})
	return err
}

func TestDeadlinesGrowWithTheHeartbeatTimeout(t *testing.T) {
	const roundTrip = 4 * time.Second // too long for the shortest dial, handshake and silence
	if err := callAcross(t, roundTrip, 10*roundTrip); err != nil {
		t.Error(err)
	}
}

func TestTimeoutDoesNotBlameTLS(t *testing.T) {
	for step, roundTrip := range map[string]time.Duration{"TLS": 600 * time.Millisecond, "the hellos": 400 * time.Millisecond} {
		err := callAcross(t, roundTrip, 0)
		if !errors.Is(err, os.ErrDeadlineExceeded) || !peer.Definite(err) {
			t.Fatalf("during %s: %v, want a definite timeout", step, err)
		}
		text := strings.ToLower(err.Error())
		if strings.Contains(text, "tls") || !strings.Contains(text, "--heartbeat-timeout") {
			t.Errorf("a timeout during %s says: %v", step, err)
		}
	}
}
