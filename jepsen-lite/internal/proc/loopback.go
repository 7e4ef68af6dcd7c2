//go:build linux

package proc

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"

	"tally/jepsen-lite/internal/proxy"
)

// loopback is the network of a run without root. Every machine has its own loopback address and a
// proxy. All connections between nodes pass through these proxies.
type loopback struct {
	dialers *dialers

	mu       sync.Mutex
	machines []*Machine
	proxies  map[*Machine]*proxy.Proxy
	active   map[*conditionSet]bool
}

func openLoopback() *loopback {
	n := &loopback{proxies: map[*Machine]*proxy.Proxy{}, active: map[*conditionSet]bool{}}
	n.dialers = newDialers(n.socketOwners)
	return n
}

// socketOwners returns the machines by the addresses of their sockets.
func (n *loopback) socketOwners() map[socketEnds]*Machine {
	n.mu.Lock()
	machines := slices.Clone(n.machines)
	n.mu.Unlock()
	owners, sockets := map[socketEnds]*Machine{}, listSockets()
	for _, m := range machines {
		for _, ends := range sockets.of(m.PID()) {
			owners[ends] = m
		}
	}
	return owners
}

func (n *loopback) disturbed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.active) > 0
}

func (n *loopback) attach(m *Machine, number int) (err error) {
	if m.thread, err = startThread(false); err != nil {
		return err
	}
	m.host = fmt.Sprintf("127.77.%d.%d", os.Getpid()%200+1, 10+number)
	m.http, m.listen = hostPort(m.host, httpPort), hostPort(m.host, peerPort+1)
	m.peer = hostPort(m.host, peerPort)
	p, err := proxy.Open(proxy.Config{
		Listen: m.peer, Target: m.listen, RoundTrip: m.cluster.config.RoundTrip,
		Judge:    func(from net.Addr) proxy.Conditions { return n.judge(from, m) },
		Withheld: func(from net.Addr, way proxy.Direction) { n.withheld(from, m, way) },
	})
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.machines = append(n.machines, m)
	n.proxies[m] = p
	return nil
}

// judge finds the machine that dials and returns the current conditions of the link.
func (n *loopback) judge(from net.Addr, to *Machine) proxy.Conditions {
	search := n.dialers.find(from, to) // even without a fault, so that the next fault need not wait
	if !n.disturbed() {
		return proxy.Conditions{}
	}
	dialer := search.wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	var sum proxy.Conditions
	for set := range n.active {
		for _, l := range set.links {
			switch {
			case l.From == dialer && l.To == to:
				sum = set.combine(sum, proxy.Forward)
			case set.cut && l.From == to && l.To == dialer:
				sum = set.combine(sum, proxy.Back)
			}
		}
	}
	return sum
}

// withheld records that a cut has affected a link.
func (n *loopback) withheld(from net.Addr, to *Machine, way proxy.Direction) {
	link := Link{n.dialers.find(from, to).wait(), to}
	n.mu.Lock()
	defer n.mu.Unlock()
	if way == proxy.Back {
		link = Link{to, link.From}
	}
	for set := range n.active {
		if set.cut && slices.Contains(set.links, link) {
			set.felt[link.String()+" reads withheld:"]++
		}
	}
}

// conditionSet is a disturbance that changes the conditions of existing proxies.
type conditionSet struct {
	network    *loopback
	links      []Link
	conditions proxy.Conditions
	cut        bool                     // a stall in the direction of the link, whichever side dialed
	before     map[*Machine]proxy.Stats // proxy statistics when the disturbance began
	felt       Evidence                 // effects of a cut, by link
}

func (s *conditionSet) combine(sum proxy.Conditions, way proxy.Direction) proxy.Conditions {
	if s.cut {
		sum.Stall |= way
		return sum
	}
	stall := sum.Stall
	sum = s.conditions
	sum.Stall |= stall
	return sum
}

func (n *loopback) begin(s *conditionSet) Disturbance {
	n.mu.Lock()
	defer n.mu.Unlock()
	s.network = n
	s.before, s.felt = map[*Machine]proxy.Stats{}, Evidence{}
	for m, p := range n.proxies {
		s.before[m] = p.Stats()
	}
	n.active[s] = true
	return s
}

var errNeedsNamespaces = errors.New("this needs a network namespace; run it as root")

func (n *loopback) drop(links []Link, percent int) (Disturbance, error) {
	if percent < 100 {
		return nil, errNeedsNamespaces
	}
	return n.begin(&conditionSet{links: links, cut: true}), nil
}

func (n *loopback) dropClients([]*Machine) (Disturbance, error) { return nil, errNeedsNamespaces }

func (n *loopback) disturb(links []Link, conditions proxy.Conditions) (Disturbance, error) {
	s := n.begin(&conditionSet{links: links, conditions: conditions})
	// Duplicates and resets apply only to new connections, so force the nodes to reconnect.
	for _, l := range links {
		n.proxies[l.To].ResetAll()
	}
	return s, nil
}

func (s *conditionSet) Evidence() (Evidence, error) {
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
	if s.cut {
		return maps.Clone(s.felt), nil
	}
	found := Evidence{}
	for m, before := range s.before {
		now := s.network.proxies[m].Stats()
		found.addStats("to "+m.Name, proxy.Stats{
			Delayed: now.Delayed - before.Delayed, Withheld: now.Withheld - before.Withheld,
			Resets: now.Resets - before.Resets, Duplicates: now.Duplicates - before.Duplicates,
		})
	}
	return found, nil
}

func (s *conditionSet) Heal() error {
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
	delete(s.network.active, s)
	return nil
}

func (n *loopback) close() error {
	n.mu.Lock()
	proxies := n.proxies
	n.proxies = map[*Machine]*proxy.Proxy{}
	n.mu.Unlock()
	var errs []error
	for _, p := range proxies {
		errs = append(errs, p.Close())
	}
	n.dialers.close()
	return errors.Join(errs...)
}
