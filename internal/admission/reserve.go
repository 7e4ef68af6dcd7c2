package admission

import (
	"net"
	"time"
)

const (
	// reserveConnections is how many new connections a node with full memory serves at a time. Without
	// them, an idle node could refuse every request. As many again can be surplus; see IsSurplus.
	reserveConnections = 128
	// surplusWaitMax is how long a listener waits until one of them has ended. Meanwhile
	// new connections stay in the kernel's backlog, where they need little memory.
	surplusWaitMax = time.Second
	// silenceMax is how long such connections may send nothing. Browsers open connections in advance, and
	// a few of those would lock out all other callers.
	silenceMax = 500 * time.Millisecond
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
		c.join(&node.reserve)
		return true
	default:
	}
	if !mayBeSurplus {
		return false
	}
	select {
	case node.reserve <- struct{}{}:
		c.join(&node.reserve)
		return true
	case node.surplus <- struct{}{}:
		c.join(&node.surplus)
		return true
	case <-time.After(surplusWaitMax):
		return false
	}
}

// join records that the connection has a value in a pool.
func (c *conn) join(p *pool) {
	c.pool.Store(p)
	time.AfterFunc(silenceMax, func() {
		if c.pool.Load() != nil && !c.heard.Load() {
			_ = c.Close()
		}
	})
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

// MayKeep reports whether a service or a probe may keep a connection open for later requests. One that
// was accepted before the memory was full always may, so that a gift need not connect among a crowd.
func MayKeep(connection net.Conn) bool {
	c := connUnder(connection)
	return c == nil || c.pool.Load() == nil || c.controller.MayStay(Services)
}

// IsSurplus reports whether a connection is read only in case it has a service or a probe. The protocol
// must refuse other callers at once.
func IsSurplus(connection net.Conn) bool {
	c := connUnder(connection)
	return c != nil && c.pool.Load() == &c.controller.surplus
}
