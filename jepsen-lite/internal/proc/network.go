//go:build linux

package proc

import (
	"fmt"
	"net"
	"sort"
	"strings"

	"tally/jepsen-lite/internal/proxy"
)

// Link is one direction between two machines: the packets from From to To.
type Link struct{ From, To *Machine }

func (l Link) String() string { return l.From.Name + "->" + l.To.Name }

// Disturbance is a fault of links, until it is healed.
type Disturbance interface {
	// Evidence returns the effects on each link. Links without an effect have no entry.
	Evidence() (Evidence, error)
	// Heal ends the disturbance. It may be called more than once.
	Heal() error
}

// Evidence counts the effects of a disturbance, for example packets dropped on a link or bytes
// delayed.
type Evidence map[string]int

// Times returns the sum of all effects.
func (e Evidence) Times() int {
	sum := 0
	for _, times := range e {
		sum += times
	}
	return sum
}

func (e Evidence) String() string {
	parts := make([]string, 0, len(e))
	for what, times := range e {
		parts = append(parts, fmt.Sprintf("%s %d", what, times))
	}
	sort.Strings(parts)
	return strings.Join(parts, ", ")
}

// network connects the machines and injects faults into their links.
type network interface {
	// attach gives a machine its address.
	attach(m *Machine, number int) error
	// drop drops a percentage of the packets on links. 100 cuts them.
	drop(links []Link, percent int) (Disturbance, error)
	// dropClients drops every packet from clients to the machines.
	dropClients(machines []*Machine) (Disturbance, error)
	// disturb routes connections on links through proxies.
	disturb(links []Link, conditions proxy.Conditions) (Disturbance, error)
	// close removes everything.
	close() error
}

// The ports of every node. They do not collide, because each machine has its own IP address.
const (
	httpPort  = 8101
	redisPort = 6381
	peerPort  = 9101
)

func hostPort(host string, port int) string { return net.JoinHostPort(host, fmt.Sprint(port)) }
