//go:build linux

package proc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"tally/jepsen-lite/proxy"
)

// loopback is the network of a run without root. Every machine has its own loopback address and a
// proxy. All connections between nodes pass through these proxies.
type loopback struct {
	mu       sync.Mutex
	machines []*Machine
	proxies  map[*Machine]*proxy.Proxy
	active   map[*conditionSet]bool
	owners   map[string]*Machine // machines by source address; cleared when a disturbance starts
	listed   time.Time           // when owners was last updated
}

func openLoopback() *loopback {
	return &loopback{proxies: map[*Machine]*proxy.Proxy{}, active: map[*conditionSet]bool{}}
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
	asked := time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.active) == 0 {
		return proxy.Conditions{}
	}
	dialer := n.ownerLocked(from, asked)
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
	asked := time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	link := Link{n.ownerLocked(from, asked), to}
	if way == proxy.Back {
		link = Link{to, link.From}
	}
	for set := range n.active {
		if set.cut && slices.Contains(set.links, link) {
			set.felt[link.String()+" reads withheld:"]++
		}
	}
}

// ownerLocked finds the machine whose node has the socket with a local address. This is necessary
// because all nodes dial from the same loopback address. It returns nil if the socket is closed.
//
// Listing the sockets takes tens of milliseconds. Callers that waited for mu share one list, if it
// was made after they asked. Otherwise nodes would time out and redial faster than they are found.
func (n *loopback) ownerLocked(local net.Addr, asked time.Time) *Machine {
	key := socketAddress(local)
	if n.owners[key] == nil && !n.listed.After(asked) {
		n.listed = time.Now()
		sockets := listSockets()
		for _, m := range n.machines {
			for _, address := range sockets.of(m.PID()) {
				n.owners[address] = m
			}
		}
	}
	return n.owners[key]
}

// socketAddress formats an IPv4 address as /proc/net/tcp does.
func socketAddress(address net.Addr) string {
	tcp := address.(*net.TCPAddr)
	return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(tcp.IP.To4()), tcp.Port)
}

// sockets maps the names of TCP sockets in /proc/PID/fd to their local addresses.
type sockets map[string]string

func listSockets() sockets {
	found := sockets{}
	table, _ := os.ReadFile("/proc/net/tcp") // without it, no fault of the network can be proved
	for line := range strings.Lines(string(table)) {
		// sl local_address rem_address st queues timers retransmits uid timeout inode
		if fields := strings.Fields(line); len(fields) > 9 {
			found["socket:["+fields[9]+"]"] = fields[1]
		}
	}
	return found
}

// of returns the local addresses of the sockets of a process.
func (s sockets) of(pid int) (addresses []string) {
	links, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/fd/*") // the pattern is valid
	for _, link := range links {
		if name, err := os.Readlink(link); err == nil && s[name] != "" {
			addresses = append(addresses, s[name])
		}
	}
	return addresses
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
	n.owners = map[string]*Machine{}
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
	return errors.Join(errs...)
}
