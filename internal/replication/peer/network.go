package peer

import (
	"context"
	"net"
	"time"
)

// Network makes and accepts connections. The connections must keep bytes in order, support
// deadlines, and end blocked reads and writes when they are closed.
type Network interface {
	Listen(addr string) (net.Listener, error)
	// Dial connects to addr. It must return early if ctx is done.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// TCP is the Network in production. Small writes are sent at once (TCP_NODELAY, Go's default),
// because the port batches by itself.
type TCP struct{}

var (
	_ Network  = TCP{}
	_ Resolver = TCP{}
)

// keepAlive returns settings with which TCP detects within half a minute that the other machine is
// gone. The settings matter only for idle streams, because call connections have their own pings.
func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 3}
}

// Listen listens on host:port.
func (TCP) Listen(addr string) (net.Listener, error) {
	config := net.ListenConfig{KeepAliveConfig: keepAlive()}
	return config.Listen(context.Background(), "tcp", addr)
}

// Dial connects to host:port.
func (TCP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	dialer := net.Dialer{KeepAliveConfig: keepAlive()}
	return dialer.DialContext(ctx, "tcp", addr)
}

// LookupHost asks the resolver of the system.
func (TCP) LookupHost(ctx context.Context, host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}
