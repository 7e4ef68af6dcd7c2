package admission

import (
	"net"
	"net/netip"
	"sync"
)

// knownAddressesMax bounds the remembered addresses. At the limit, all are forgotten.
const knownAddressesMax = 4096

// knownAddresses are those from which services or probes have connected.
type knownAddresses struct {
	mu  sync.Mutex
	set map[netip.Addr]bool // false if another caller has used the address since
}

// find reports whether the last caller from an address was a service or a probe, and whether any was.
func (k *knownAddresses) find(address netip.Addr) (isKnown, wasKnown bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	isKnown, wasKnown = k.set[address]
	return isKnown, wasKnown
}

func (k *knownAddresses) record(address netip.Addr, known bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, found := k.set[address]
	if k.set == nil || !found && len(k.set) == knownAddressesMax {
		k.set = map[netip.Addr]bool{}
	}
	k.set[address] = known
}

// addressOf returns the IP address of a client, or the zero value if it has none.
func addressOf(c net.Conn) netip.Addr {
	tcp, _ := c.RemoteAddr().(*net.TCPAddr)
	return tcp.AddrPort().Addr()
}

// SetKnown says whether the last request of a connection came from a service or a probe. If so, its
// next bytes and new connections from its address do not wait among those of a crowd. SetKnown ignores
// connections that are not from Controller.Listener.
func SetKnown(connection net.Conn, known bool) {
	c := connUnder(connection)
	if c == nil {
		return
	}
	wasKnown := c.known.Swap(known)
	if known || wasKnown {
		c.controller.addresses.record(addressOf(c), known)
	}
}
