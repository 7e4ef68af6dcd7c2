package admission

import (
	"net"
	"net/netip"
	"sync"
)

// knownAddressesMax bounds the remembered addresses. At the limit, all are forgotten.
const knownAddressesMax = 4096

// knownAddresses are those from which services or probes have last connected.
type knownAddresses struct {
	mu  sync.Mutex
	set map[netip.Addr]bool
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
		return
	}
	if k.set == nil || len(k.set) == knownAddressesMax {
		k.set = map[netip.Addr]bool{}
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
	switch c := connection.(type) {
	case *conn:
		wasKnown := c.known.Swap(known)
		if known || wasKnown { // a user on another connection may have removed the address
			c.controller.addresses.record(addressOf(c), known)
		}
	case interface{ NetConn() net.Conn }:
		SetKnown(c.NetConn(), known)
	}
}
