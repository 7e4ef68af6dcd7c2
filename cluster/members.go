package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/peer"
)

// lastSeenMax is how long a node counts as reachable after its last message. The value allows for
// one missed status exchange.
const lastSeenMax = 2*exchangeInterval + exchangeTimeout

// membersMax bounds the size of the member table: without TLS, anybody can connect under any ID.
const membersMax = 256

// members is the table of all other nodes that this node knows: their addresses,
// when they were last seen and whether they refuse this node.
//
// The Raft configuration has addresses too. They are used only for nodes that are not in
// the table, for example after a start.
type members struct {
	raft     *raftNode
	progress *progress
	httpURL  string // this node's URL

	mu   sync.Mutex
	byID map[string]member
}

type member struct {
	address
	advertised   address   // from the node's last hello; zero until it connects
	highestLevel uint8     // highest level that the node supports; 0 until it connects
	learned      time.Time // when the address was last known to be right
	seen         time.Time // when the node last exchanged a message with this one; zero: never
	asked        time.Time // when the node last requested the status of this one
	refusal      string    // why the node refuses this one, "" if it does not
	refusedAt    time.Time // when the refusal was last received
}

// address is where a node can be reached. Nodes tell each other the addresses that
// they know, so two nodes that have both moved find each other through a third.
type address struct {
	PeerAddr string `json:"peerAddr"`
	URL      string `json:"url"`
	AgeMs    int64  `json:"ageMs"` // time since the address was last confirmed
}

func newMembers(raft *raftNode, progress *progress, httpURL string) *members {
	return &members{raft: raft, progress: progress, httpURL: httpURL, byID: map[string]member{}}
}

// setLocked adds or replaces a node. If the table is full, it first removes a node that
// is not in the Raft configuration.
func (m *members) setLocked(id string, node member) {
	if _, known := m.byID[id]; !known && len(m.byID) >= membersMax {
		for other := range m.byID {
			if !m.raft.isMember(other) {
				delete(m.byID, other)
				break
			}
		}
	}
	m.byID[id] = node
}

// connected records the hello that a node sent on a new connection.
func (m *members) connected(hello peer.Hello) {
	if hello.NodeID == m.raft.id {
		return // this node dialed itself at another member's former address
	}
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	advertised := address{PeerAddr: hello.PeerAddr, URL: hello.HTTPURL}
	m.setLocked(hello.NodeID, member{address: advertised, advertised: advertised, highestLevel: hello.HighestLevel, learned: now, seen: now, asked: m.byID[hello.NodeID].asked})
}

// sawMessage records a message from a node that has connected before. The message proves that
// the node does not refuse this one. It also confirms the address in the node's hello, which a
// delayed message from a third node may have replaced.
func (m *members) sawMessage(id string) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if node, ok := m.byID[id]; ok {
		node.address = cmp.Or(node.advertised, node.address)
		node.learned, node.seen, node.refusal = now, now, ""
		m.byID[id] = node
	}
}

// askedBy records a status request, which proves that the node can connect to this one.
func (m *members) askedBy(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if node, ok := m.byID[id]; ok {
		node.asked = time.Now()
		m.byID[id] = node
	}
}

// refusedBy records why a node refuses this one.
func (m *members) refusedBy(id, reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	node := m.byID[id]
	node.refusal, node.refusedAt = reason, time.Now()
	m.setLocked(id, node)
}

// learn adopts addresses that another node knows, if they are newer than those in the
// table.
func (m *members) learn(addresses map[string]address) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, a := range addresses {
		learned := now.Add(-time.Duration(a.AgeMs) * time.Millisecond)
		if node := m.byID[id]; id != m.raft.id && learned.After(node.learned) {
			node.address, node.learned = a, learned
			m.setLocked(id, node)
		}
	}
}

// addresses returns all known addresses, to send them to another node.
func (m *members) addresses() map[string]address {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	addresses := make(map[string]address, len(m.byID))
	for id, node := range m.byID {
		if node.PeerAddr != "" {
			addresses[id] = address{PeerAddr: node.PeerAddr, URL: node.URL, AgeMs: now.Sub(node.learned).Milliseconds()}
		}
	}
	return addresses
}

func (m *members) get(id string) member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byID[id]
}

// peerAddr returns the address at which other nodes reach a node.
func (m *members) peerAddr(id string) (addr string, known bool) {
	<-m.raft.opened
	if node := m.get(id); node.PeerAddr != "" {
		return node.PeerAddr, true
	}
	server, ok := m.raft.server(id)
	return string(server.Address), ok
}

// url returns the URL at which clients reach a node, or "".
func (m *members) url(id string) string {
	if id == m.raft.id {
		return m.httpURL
	}
	return m.get(id).URL
}

func (m member) reachable() bool { return !m.seen.IsZero() && time.Since(m.seen) < lastSeenMax }

// running reports whether any node has recently received a message from member id. Nodes learn this
// from each other, through the age of that member's address.
func (m *members) running(id string) bool { return time.Since(m.get(id).learned) < lastSeenMax }

// refusal returns why the other nodes refuse this one, or "" if none has done so recently. Nodes
// that are known to be removed do not count.
//
// A node that accepts this one normally overrides all refusals. But that node may have been removed
// too, without knowing it. So the refusals count if no leader is known and at least half of the
// voters refuse.
func (m *members) refusal() string {
	voters := m.raft.voters()
	m.mu.Lock()
	defer m.mu.Unlock()
	reason, refusing, accepted := "", 0, false
	for id, node := range m.byID {
		record, _ := m.raft.machine.Member(id)
		switch {
		case record.Removed:
		case node.refusal != "" && time.Since(node.refusedAt) < refusalTTL:
			reason = node.refusal
			if slices.Contains(voters, id) {
				refusing++
			}
		case node.reachable():
			accepted = true
		}
	}
	if accepted && (m.raft.leaderID() != "" || 2*refusing < len(voters)) {
		return ""
	}
	return reason
}

// exclusion returns the reason if this node has been removed or is refused by the others, and ""
// otherwise. A node that was removed while it was down does not find the removal in its log. It
// learns of it from the other nodes, which refuse it.
//
// A new member first replays old configurations that do not include it. Absence from the
// configuration therefore means removal only once the state machine has recorded the node as a
// member.
func (m *members) exclusion() string {
	record, recorded := m.raft.machine.Member(m.raft.id)
	if record.Removed || recorded && m.raft.bootstrapped() && !m.raft.isMember(m.raft.id) {
		return m.raft.id + " was removed from the cluster"
	}
	return m.refusal()
}

// missingQuorum returns why this node knows no leader: the node is excluded from the cluster, or
// too few voters are reachable. It returns "" if neither is the case.
func (m *members) missingQuorum() string {
	if reason := m.exclusion(); reason != "" {
		return reason
	}
	voters := m.raft.voters()
	if len(voters) == 0 {
		return fmt.Sprintf("%s belongs to no cluster yet: %s", m.raft.id, m.progress)
	}
	var missing []string
	for _, id := range voters {
		if id != m.raft.id && !m.get(id).reachable() {
			missing = append(missing, id)
		}
	}
	if seen := len(voters) - len(missing); seen < len(voters)/2+1 {
		return fmt.Sprintf("%s sees %d of %d voters; start %s", m.raft.id, seen, len(voters), strings.Join(missing, " or "))
	}
	return ""
}
