package clustertest

import (
	"context"
	"errors"
	"net"

	"tally/internal/replication/peer"
	"tally/internal/testkit/pipenet"
)

// processNetwork is the network of one process. After the process has ended, it can neither dial
// nor listen. The host closes the existing connections.
type processNetwork struct {
	host *pipenet.Host
	life context.Context
}

var _ peer.Network = (*processNetwork)(nil)

var errEnded = errors.New("clustertest: the process has ended")

// Listen implements peer.Network.
func (n *processNetwork) Listen(addr string) (net.Listener, error) {
	listener, err := n.host.Listen(addr)
	if err == nil && n.life.Err() != nil {
		return nil, errors.Join(errEnded, listener.Close())
	}
	return listener, err
}

// Dial implements peer.Network.
func (n *processNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.life, cancel)()
	conn, err := n.host.Dial(ctx, addr)
	if err == nil && n.life.Err() != nil {
		return nil, errors.Join(errEnded, conn.Close())
	}
	return conn, err
}
