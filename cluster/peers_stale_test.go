package cluster_test

import (
	"cmp"
	"context"
	"net"
	"strings"
	"testing"

	"tally/internal/replication/peer"
	"tally/server"
)

// staleDNS leads some addresses to other machines, as after their IP addresses were reused.
type staleDNS struct {
	peer.Network
	leadsTo map[string]string
}

func (d staleDNS) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return d.Network.Dial(ctx, cmp.Or(d.leadsTo[addr], addr))
}

func (p *pods) mislead(pod, listed, reached int) {
	p.all[pod].Configure(func(config *server.Config) {
		config.Network = staleDNS{config.Network, map[string]string{podAddr(listed): podAddr(reached)}}
	})
}

func TestEmptyPeerJoinsNoClusterAtAReusedAddress(t *testing.T) {
	withRunningPods(t, 1, func(p *pods) {
		stranger := p.all[2]
		stranger.Configure(func(config *server.Config) { config.Peers = []string{podAddr(1), podAddr(2)} })
		p.mislead(2, 1, 0)
		stranger.Start()
		p.wantNoCluster(stranger)
		p.waitSays(stranger, "member", "advertises "+podAddr(0))
		stranger.Crash()
		p.wantMembers(1, 1)
	})
}

func TestEmptyNodeAtAReusedAddressIsNoLostVoter(t *testing.T) {
	withRunningPods(t, 2, func(p *pods) {
		first, stranger := p.all[0], p.all[2]
		p.crash(p.all[:2]...)
		stranger.Configure(func(config *server.Config) { config.Peers = []string{podAddr(2), podAddr(3)} })
		p.mislead(0, 1, 2)
		p.start(stranger, first)
		p.wantNoCluster(stranger)
		if _, detail := first.Ready("leader"); strings.Contains(detail, "recover") {
			p.t.Errorf("no disk is lost, but: %s", detail)
		}
	})
}
