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

// A removal has a message of its own, so that no node has to compare the text of a refusal.
func TestRemovedNodeIsToldSo(t *testing.T) {
	removal := fmt.Errorf("n1 %w; join it under a new ID", peer.ErrRemoved)
	for _, test := range []struct {
		name    string
		refusal error // with which n2 refuses n1
		removed bool
	}{
		{"a removal", removal, true},
		{"another refusal with the same text", errors.New(removal.Error()), false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				var dialed *peer.RefusedError // what n1 learns from a node that dials it
				c.open("n1", func(config *peer.Config) {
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
