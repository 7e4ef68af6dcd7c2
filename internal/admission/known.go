package admission

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
)

// knownAddressesMax bounds the remembered addresses. At the limit, all are forgotten.
const knownAddressesMax = 4096

// knownAddresses are those from which services or probes have last connected.
type knownAddresses struct {
	mu  sync.Mutex
	set map[netip.Addr]bool
	// removals counts when addresses were forgotten. While it stays the same, recording one again is needless.
	removals atomic.Uint64
}

func (k *knownAddresses) has(address netip.Addr) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.set[address]
}

func (k *knownAddresses) record(address netip.Addr, known bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !known {
		delete(k.set, address)
		k.removals.Add(1)
		return
	}
	if k.set == nil || len(k.set) == knownAddressesMax {
		k.set = map[netip.Addr]bool{}
		k.removals.Add(1)
	}
	k.set[address] = true
}

// addressOf returns the IP address of a client, or the zero value if it has none.
func addressOf(c net.Conn) netip.Addr {
	tcp, _ := c.RemoteAddr().(*net.TCPAddr)
	return tcp.AddrPort().Addr()
}

// SetKnown says whether the last request of a connection came from a service or a probe. If so, its
// next bytes and new connections from its address do not wait among those of a crowd. This affects only
// the order of work. SetKnown ignores connections that are not from Controller.Listener.
func SetKnown(connection net.Conn, known bool) {
	if c := connUnder(connection); c != nil {
		c.setKnown(known)
	}
}

func (c *conn) setKnown(known bool) {
	addresses := &c.controller.addresses
	removals := addresses.removals.Load()
	wasKnown, seen := c.known.Swap(known), c.removalsSeen.Swap(removals)
	// A user on another connection may have removed the address.
	if known != wasKnown || known && removals != seen {
		addresses.record(addressOf(c), known)
	}
}
