package rafttransport_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/replication/peer"
	"tally/internal/replication/rafttransport"
	"tally/internal/testkit/metrictest"
	"tally/internal/testkit/peertest"
)

// TestConnectionsToOldAddressesAreClosed: a node may get another address at each start. Nobody
// reads from idle connections to the old addresses, so nobody would notice that they have
// ended.
func TestConnectionsToOldAddressesAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		registry, where := prometheus.NewRegistry(), &addresses{}
		n1 := c.open("n1", func(config *peer.Config, _ *rafttransport.Config) {
			config.Registerer, config.Resolve = registry, where.get
		})
		for start := range 5 {
			host := fmt.Sprint("host", start)
			where.set("n2", host+":1")
			n2 := c.open("n2", func(config *peer.Config, _ *rafttransport.Config) {
				config.Network, config.ListenAddr = c.Network.Host(host), host+":1"
			})
			answered := make(chan struct{})
			go func() {
				defer close(answered)
				for range 3 {
					rpc := <-n2.Consumer()
					rpc.Respond(&raft.AppendEntriesResponse{}, nil)
				}
			}()
			for range 3 {
				if err := n1.AppendEntries("n2", "n2:9101", &raft.AppendEntriesRequest{RPCHeader: header("n1"), Term: 7}, &raft.AppendEntriesResponse{}); err != nil {
					t.Fatal(err)
				}
			}
			<-answered
			if got := metrictest.Value(t, registry, "tally_peer_connections", "entries"); got != 1 {
				t.Errorf("%v connections for entries at the address number %d, want 1", got, start+1)
			}
			peertest.Close(t, c.Ports["n2"])
		}
	})
}
