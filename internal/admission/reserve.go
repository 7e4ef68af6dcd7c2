package admission

import (
	"net"
	"time"
)

const (
	// reserveConnections is how many new connections a node with full memory serves at a time. Without
	// them, an idle node could refuse every request. As many again can be surplus; see IsSurplus.
	reserveConnections = 128
	// surplusWaitMax is how long a listener waits until another surplus connection has ended. Meanwhile
	// new connections stay in the kernel's backlog, where they need little memory.
	surplusWaitMax = time.Second
)

// A pool has a value for each of its connections.
type pool chan struct{}

// findMemory reports whether a connection that was just accepted may be read. mayBeSurplus is for an
// address such as a proxy's, which a crowd shares with gifts and probes.
func (c *conn) findMemory(mayBeSurplus bool) bool {
	node := c.controller
	if node.config.Memory.usage() < fullAt {
		return true
	}
	select {
	case node.reserve <- struct{}{}:
		c.pool.Store(&node.reserve)
		return true
	default:
	}
	if !mayBeSurplus {
		return false
	}
	select {
	case node.surplus <- struct{}{}:
		c.pool.Store(&node.surplus)
		return true
	case <-time.After(surplusWaitMax):
		return false
	}
}

func (c *conn) leavePool() {
	if p := c.pool.Swap(nil); p != nil {
		<-*p
	}
}

// Stay records that a connection stays open, so it no longer counts as new.
func Stay(connection net.Conn) {
	if c := connUnder(connection); c != nil {
		c.leavePool()
	}
}

// IsSurplus reports whether a connection is read only in case it has a service or a probe. The protocol
// must refuse other callers at once.
func IsSurplus(connection net.Conn) bool {
	c := connUnder(connection)
	return c != nil && c.pool.Load() == &c.controller.surplus
}
