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

// slots has a value for each connection that occupies a slot.
type slots chan struct{}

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

// join records that the connection occupies one of the slots.
func (c *conn) join(p *slots) {
	c.slots.Store(p)
	time.AfterFunc(silenceMax, func() {
		if c.slots.Load() != nil && !c.heard.Load() {
			_ = c.Close()
		}
	})
}

func (c *conn) leaveSlot() {
	if p := c.slots.Swap(nil); p != nil {
		<-*p
	}
}

// Stay records that a connection stays open, so it no longer counts as new.
func Stay(connection net.Conn) {
	if c := connUnder(connection); c != nil {
		c.leaveSlot()
	}
}

// MayKeep reports whether a service or a probe may keep a connection open for later requests. One that
// was accepted before the memory was full always may, so that a gift need not connect among a crowd.
func MayKeep(connection net.Conn) bool {
	c := connUnder(connection)
	return c == nil || c.slots.Load() == nil || c.controller.MayStay(Services)
}

// IsSurplus reports whether a connection is read only in case it has a service or a probe. The protocol
// must refuse other callers at once.
func IsSurplus(connection net.Conn) bool {
	c := connUnder(connection)
	return c != nil && c.slots.Load() == &c.controller.surplus
}
