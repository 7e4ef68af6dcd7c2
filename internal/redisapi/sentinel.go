package redisapi

import (
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"tally/counter"
)

// Limits of the master names that a node learns from its clients.
const (
	learnedNamesMax    = 64
	masterNameBytesMax = 256
)

// sentinel is the part of a server that answers as a Redis Sentinel.
type sentinel struct {
	mu sync.Mutex
	// learned has the master names that clients have asked for, oldest first. An event contains a
	// name, but a subscription does not.
	learned []string
	news    *news // nil until the first subscription
	running sync.WaitGroup
	// referrals counts the calls of referral.
	referrals atomic.Uint32
}

// learn remembers a master name, unless it is too long or has spaces. Clients split an event at its
// spaces, so they would take the words of a name for the address of their master.
func (s *sentinel) learn(name string) {
	if len(name) > masterNameBytesMax || strings.ContainsFunc(name, unicode.IsSpace) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.learned = append(slices.DeleteFunc(s.learned, func(old string) bool { return old == name }), strings.Clone(name))
	s.learned = s.learned[max(0, len(s.learned)-learnedNamesMax):]
}

// nodes returns the result of Config.Nodes. Without that, the server is the only node.
func (s *Server) nodes() (self, master string, reachable map[string]bool) {
	if s.config.Nodes == nil {
		self = s.Addr().String()
		return self, self, map[string]bool{self: true}
	}
	return s.config.Nodes()
}

// isCutOff reports whether a command was refused because this node can follow no leader. Its
// connection then ends, because clients ask the Sentinels again only when they reconnect.
func (s *Server) isCutOff(failure *counter.Error) bool {
	if failure.Code != counter.NoLeader {
		return false
	}
	_, master, _ := s.nodes()
	return master == ""
}

// standing returns the result of Config.Standing.
func (s *Server) standing() (leads, electing bool) {
	if s.config.Standing == nil {
		return true, false
	}
	return s.config.Standing()
}

// electionTimeout is how long a question about the master waits for an election.
const electionTimeout = 3 * time.Second

// awaitElection returns the result of nodes after a running election. During one, no node knows a
// master, and Predis gives up after it has asked each Sentinel once.
func (p *pipeline) awaitElection() (self, master string, reachable map[string]bool) {
	for end := time.Now().Add(electionTimeout); ; {
		_, electing := p.server.standing()
		if self, master, reachable = p.server.nodes(); master != "" || !electing || time.Now().After(end) {
			return self, master, reachable
		}
		p.markIdle()
		select {
		case <-p.server.closing:
			return self, master, reachable
		case <-time.After(masterInterval):
		}
	}
}

// referral returns another node each time, or "" if there is none. A node without a leader names it as
// the master to clients that would never ask another Sentinel. That works because every node takes
// changes. If the other node fails too, the client reconnects and gets the next.
func (s *sentinel) referral(self string, reachable map[string]bool) string {
	others := addrsExcept(reachable, self)
	if len(others) == 0 {
		return ""
	}
	return others[s.referrals.Add(1)%uint32(len(others))]
}

// errNoMaster sends a client to its next Sentinel. Null would mean that the name is unknown, after
// which Predis and Redisson ask no other.
var errNoMaster = &replyError{"IDONTKNOW", "", "this node knows no leader; ask another node"}

// SENTINEL MASTERS | GET-MASTER-ADDR-BY-NAME name | MASTER name | REPLICAS name | SENTINELS name
//
// Without a master, each reply is the one with which clients go on to the next Sentinel.
func (p *pipeline) sentinel(a []string) error {
	switch question := strings.ToUpper(a[0]); {
	case question == "MASTERS" && len(a) == 1:
		_, master, reachable := p.server.nodes()
		names := p.server.config.MasterNames
		if master == "" {
			names = nil
		}
		p.out = appendArray(p.out, len(names))
		for _, name := range names {
			p.appendMaster(name, master, len(reachable)-1)
		}
		return nil
	case len(a) != 2:
		return errSentinel
	case question == "SENTINELS":
		self, _, reachable := p.server.nodes()
		p.appendOthers(reachable, self, "sentinel")
	case slices.Contains([]string{"GET-MASTER-ADDR-BY-NAME", "MASTER", "REPLICAS", "SLAVES"}, question):
		if err := p.describeMaster(question, a[1]); err != nil {
			return err
		}
	default:
		return errSentinel
	}
	p.server.sentinel.learn(a[1])
	return nil
}

// describeMaster answers a question about the master or its replicas.
func (p *pipeline) describeMaster(question, name string) error {
	self, master, reachable := p.awaitElection()
	// If this node stands in for a leader without an address, so do the others. None is a replica then.
	leads, _ := p.server.standing()
	hasReplicas := master != "" && (master != self || leads)
	if master == "" && p.asksOneSentinel {
		master = p.server.sentinel.referral(self, reachable)
	}
	switch {
	case master == "":
		return errNoMaster
	case question == "GET-MASTER-ADDR-BY-NAME":
		p.out = appendTexts(p.out, hostAndPort(master))
	case question == "MASTER":
		p.appendMaster(name, master, len(reachable)-1)
	case hasReplicas:
		at := hostAndPort(master)
		p.appendOthers(reachable, master, "slave", "master-link-status", "ok", "master-host", at[0], "master-port", at[1], "slave-priority", "100")
	default:
		p.out = appendArray(p.out, 0)
	}
	return nil
}

var errSentinel = errors.New("use SENTINEL MASTERS, or GET-MASTER-ADDR-BY-NAME, MASTER, REPLICAS or SENTINELS with a name; " +
	"the nodes elect the master, and tally transfer-leader chooses another")

func (p *pipeline) appendMaster(name, addr string, others int) {
	count := strconv.Itoa(others)
	p.appendNode(name, addr, "master", "num-slaves", count, "num-other-sentinels", count)
}

// appendOthers describes all nodes except one.
func (p *pipeline) appendOthers(reachable map[string]bool, except, role string, fields ...string) {
	addrs := addrsExcept(reachable, except)
	p.out = appendArray(p.out, len(addrs))
	for _, addr := range addrs {
		flags := role
		if !reachable[addr] {
			flags = "s_down," + role + ",disconnected"
		}
		p.appendNode(addr, addr, flags, fields...)
	}
}

func addrsExcept(reachable map[string]bool, except string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(reachable)), func(addr string) bool { return addr == except })
}

// appendNode describes a node. fields has further names and values. Predis 1 finds the first five by
// their position.
func (p *pipeline) appendNode(name, addr, flags string, fields ...string) {
	at := hostAndPort(addr)
	fields = append([]string{"name", name, "ip", at[0], "port", at[1], "runid", addr, "flags", flags}, fields...)
	p.out = appendEach(p.protocol.appendMap(p.out, len(fields)/2), fields...)
}

func hostAndPort(addr string) []string {
	host, port, _ := net.SplitHostPort(addr) // each node has validated its own
	return []string{host, port}
}

// role answers clients that check what a Sentinel has told them, so it agrees with the Sentinel. INFO
// and HELLO say master on every node, because clients would not send changes to a replica.
func (p *pipeline) role([]string) error {
	switch self, master, _ := p.awaitElection(); master {
	case "":
		return errNoMaster
	case self:
		p.out = appendArray(appendInt(appendText(appendArray(p.out, 3), "master"), 0), 0)
	default:
		at := hostAndPort(master)
		port, _ := strconv.ParseInt(at[1], 10, 64)
		p.out = appendInt(appendEach(appendArray(p.out, 5), "slave", at[0]), port)
		p.out = appendInt(appendText(p.out, "connected"), 0)
	}
	return nil
}
