package peer_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/replication/peer"
	"tally/internal/testkit/peertest"
)

// TestRemovedNodeIsToldSo checks both directions of a connection. A node of protocol 1 would take the
// message for a removal as garbage, so it receives an ordinary refusal with the same text.
func TestRemovedNodeIsToldSo(t *testing.T) {
	removal := fmt.Errorf("n1 %w; join it under a new ID", peer.ErrRemoved)
	for _, test := range []struct {
		name     string
		protocol uint8 // of n1
		refusal  error // with which n2 refuses n1
		removed  bool
	}{
		{"this protocol", peer.Protocol, removal, true},
		{"protocol 1", 1, removal, false},
		{"another refusal with the same text", peer.Protocol, errors.New(removal.Error()), false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				var dialed *peer.RefusedError // what n1 learns from a node that dials it
				c.open("n1", func(config *peer.Config) {
					hello := peertest.Hello("n1")
					hello.Protocol = test.protocol
					config.Self = func() peer.Hello { return hello }
					config.OnRefused = func(refused *peer.RefusedError) { dialed = refused }
				})
				c.open("n2", func(config *peer.Config) { config.Admit = func(peer.Hello) error { return test.refusal } })
				want := peer.RefusedError{NodeID: "n2", ByRemote: true, Reason: "n1 was removed from the cluster; join it under a new ID", Removed: test.removed}

				_, err := c.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, nil)
				if refused, ok := errors.AsType[*peer.RefusedError](err); !ok || *refused != want || !peer.Definite(err) {
					t.Errorf("n1, which dialed, learned %#v, want %#v", refused, want)
				}

				// n2 must not conclude that it was removed itself.
				_, err = c.Ports["n2"].Call(peertest.Within(time.Second), "n1", peertest.Echo, nil)
				if refused, ok := errors.AsType[*peer.RefusedError](err); !ok || refused.ByRemote || refused.Removed {
					t.Errorf("the call of n2 failed with %#v", refused)
				}
				synctest.Wait()
				if dialed == nil || *dialed != want {
					t.Errorf("n1, which was dialed, learned %#v, want %#v", dialed, want)
				}
			})
		})
	}
}
