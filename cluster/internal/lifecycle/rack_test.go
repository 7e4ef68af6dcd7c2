package lifecycle_test

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/cluster/internal/lifecycle"
	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/system/certs"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/clustertest/scenario"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// This file gives the events of the search, and a few more, their action on real nodes in virtual time.

type node = clustertest.Node

// rack has the machines n1 to n5. The first three begin as cluster A, whose counter is 7, and which has a backup.
// Later clusters are named B, C and so on.
type rack struct {
	*clustertest.Cluster
	t         *testing.T
	machines  []*node
	on        map[*node]bool // started, and not stopped by an event
	clusters  []string       // short IDs
	backup    []byte
	serial    int
	untrusted *node  // it has a foreign certificate
	firstLog  string // the end of the log before the first event
	output    []string
}

// onRack runs a test on a new rack. Nodes treat each other differently by their IDs, so rotation chooses which of
// the real machines is called n1.
func onRack(t *testing.T, layout string, rotation int, withTLS bool, test func(r *rack)) {
	configure := func(config *server.Config) { config.AppendEntriesMax, config.CommitTimeout = 16, 100*time.Millisecond }
	clustertest.Run(t, clustertest.Options{TLS: withTLS, Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		first := c.Nodes()
		r := &rack{Cluster: c, t: t, on: map[*node]bool{}}
		r.machines = slices.Concat(first[rotation%3:], first[:rotation%3], []*node{c.Add("n4"), c.Add("n5")})
		scenario.MustIncrease(t, first[0], 7)
		c.WaitAgree()
		for _, n := range first {
			r.configure(n, layout, first...)
			r.start(n)
		}
		c.WaitAgree()
		r.letter(first[0].Status().ClusterID)
		r.backup = first[0].Do(http.MethodGet, "/v1/backup", "").Body
		r.pass(2 * time.Second) // the members learn each other's progress
		log := c.Log()
		r.firstLog = log[len(log)-200:]
		test(r)
	})
}

// call is an event with its arguments: the machines that it names, and its flag or quoted text.
type call struct {
	*rack
	n     *node // the first of nodes
	nodes []*node
	text  string
}

// actions has the events. N stands for a machine, or at the end for any number of them, and X for a flag or a text.
var actions = map[string]func(c call){
	"wait":                func(c call) { c.pass(5 * time.Second) },
	"wait a moment":       func(c call) { c.pass(700 * time.Millisecond) },
	"heal":                func(c call) { c.Heal() },
	"isolate N":           func(c call) { c.Isolate(c.n) },
	"cut N":               func(c call) { c.Cut(c.n, c.nodes[1]); c.Cut(c.nodes[1], c.n) },
	"delay from N to N":   func(c call) { c.each(c.nodes[1:], func(to *node) { c.Delay(c.n, to, 240*time.Millisecond) }) },
	"the clock is behind": func(c call) { c.CommandClockError = -time.Hour },

	"start N":     func(c call) { c.each(c.nodes, c.start) },
	"stop N":      func(c call) { c.each(c.nodes, c.stop) },
	"new disk N":  func(c call) { c.each(c.nodes, c.stop); c.each(c.nodes, (*node).Wipe) },
	"set aside N": func(c call) { c.each(c.nodes, c.setAside) },
	"restore N X": func(c call) {
		purpose := c.purpose()
		c.setAside(c.n)
		c.begin(c.n.TryRestore(c.backup, purpose))
	},
	"recover N X": func(c call) {
		c.stop(c.n)
		_, err := c.n.TryRecover(c.purpose())
		c.begin(err)
	},
	"recover N as offered": call.recoverAsOffered,
	"move the oldest folder back on N": func(c call) {
		c.setAside(c.n)
		old := c.n.Disk().Old
		old[len(old)-1].Old = old[:len(old)-1]
		c.n.PutBack(old[len(old)-1])
	},
	"remove the folder old on N": func(c call) { c.each(c.nodes, func(n *node) { n.Disk().SetAside.Store(false) }) },
	"N clones N": func(c call) {
		id := c.nodes[1].MemberID()
		c.stop(c.n)
		c.n.CopyOf(c.nodes[1])
		c.n.Configure(func(s *server.Config) { s.NodeID = id })
	},
	"N starts on a slow disk": func(c call) {
		c.n.Disk().Inject(storage.OpSet, memdisk.Fault{Delay: 3 * time.Second})
		c.start(c.n)
		c.n.Disk().Heal()
	},

	"N gets X":                        func(c call) { c.configure(c.n, c.text[2:]) },
	"N gets X N":                      func(c call) { c.configure(c.n, c.text[2:], c.nodes[1:]...) },
	"N gets X N and restarts":         func(c call) { c.configure(c.n, c.text[2:], c.nodes[1:]...); c.start(c.n) },
	"N gets the address of N":         func(c call) { c.move(c.n, address(c.nodes[1])) },
	"N gets a foreign certificate":    func(c call) { c.certify(c.n) },
	"N gets its own certificate back": func(c call) { c.untrusted = nil },
	"remove N":                        func(c call) { c.remove(c.n) },
	"N becomes a test machine":        func(c call) { c.setAside(c.n); c.configure(c.n, "alone") },
	"N joins anew through N":          func(c call) { c.joinAnew(c.n, c.nodes[1:]...) },
	"N moves to the cluster of N":     func(c call) { c.joinAnew(c.n, c.nodes[1]) },
	"replace N with N": func(c call) {
		c.remove(c.n)
		c.setAside(c.n)
		c.configure(c.n, "alone")
		c.joinAnew(c.nodes[1], c.machines[:2]...)
	},

	"write N":        func(c call) { c.each(c.nodes, c.write) },
	"why N":          func(c call) { c.each(c.nodes, c.why) },
	"check N":        func(c call) { c.each(c.nodes, c.check) },
	"the log has X?": call.logs,
}

var (
	textPattern     = regexp.MustCompile(`--\S+|".*"`)
	machinePattern  = regexp.MustCompile(`\bn\d\b`)
	machinesPattern = regexp.MustCompile(`\bn\d( n\d)*\b`)
)

// actionOf returns the action of an event, or nil.
func actionOf(event string) func(call) {
	return actions[machinesPattern.ReplaceAllString(textPattern.ReplaceAllString(event, "X"), "N")]
}

// do applies events that have commas between them. No time passes, unless an event waits.
func (r *rack) do(events string) {
	for event := range strings.SplitSeq(events, ", ") {
		c, action := call{rack: r, text: textPattern.FindString(event)}, actionOf(event)
		if action == nil {
			r.t.Fatalf("unknown event %q", event)
		}
		for _, name := range machinePattern.FindAllString(event, -1) {
			c.nodes = append(c.nodes, r.machines[name[1]-'1'])
			c.n = c.nodes[0]
		}
		action(c)
	}
}

func (*rack) each(nodes []*node, action func(*node)) {
	for _, n := range nodes {
		action(n)
	}
}

func address(n *node) string { return n.ID + ":9101" }

func (r *rack) stop(n *node)     { n.Crash(); r.on[n] = false }
func (r *rack) setAside(n *node) { r.stop(n); n.SetAside() }

func (r *rack) start(n *node) {
	n.Crash()
	r.on[n] = true
	if err := n.TryStart(); err != nil && !errors.Is(err, server.ErrNotAdmitted) {
		r.t.Fatalf("cannot start %s: %v", n.ID, err)
	}
}

// configure stops a node, and makes its settings name these machines.
func (r *rack) configure(n *node, layout string, listed ...*node) {
	r.stop(n)
	n.Configure(func(s *server.Config) {
		s.InitialCluster, s.Join, s.Peers, s.NonVoter = nil, nil, nil, layout == "non-voter"
		for _, other := range listed {
			switch {
			case layout == "peers":
				s.Peers = append(s.Peers, address(other))
			case layout == "initial-cluster" && other == n:
				s.InitialCluster = append(s.InitialCluster, server.Member{ID: s.NodeID, PeerAddr: s.PeerAddr})
			case layout == "initial-cluster":
				s.InitialCluster = append(s.InitialCluster, server.Member{ID: other.ID, PeerAddr: address(other)})
			case other != n:
				s.Join = append(s.Join, address(other))
			}
		}
	})
}

// move restarts a node at another address, which replaces its old one in all of its settings.
func (r *rack) move(n *node, to string) {
	n.Configure(func(s *server.Config) {
		if at := slices.Index(s.Peers, s.PeerAddr); at >= 0 {
			s.Peers[at] = to
		}
		if at := slices.Index(s.InitialCluster, server.Member{ID: s.NodeID, PeerAddr: s.PeerAddr}); at >= 0 {
			s.InitialCluster[at].PeerAddr = to
		}
		s.PeerAddr = to
	})
	r.start(n)
}

// joinAnew empties a machine, and lets it join through others under a new ID.
func (r *rack) joinAnew(n *node, through ...*node) {
	r.serial++
	id := fmt.Sprint("later", r.serial)
	r.setAside(n)
	r.configure(n, "join", through...)
	n.Configure(func(s *server.Config) { s.NodeID = id })
	r.start(n)
}

// remove removes the member at a machine's address from the first cluster that allows it.
func (r *rack) remove(n *node) {
	r.WaitFor("the removal of "+n.ID, func() bool {
		return slices.ContainsFunc(r.Others(n), func(asked *node) bool {
			members := asked.Status().Members
			at := slices.IndexFunc(members, func(m counter.Member) bool { return m.PeerAddr == address(n) })
			return at >= 0 && asked.RemoveMember(members[at].ID).OK()
		})
	})
}

// certify gives a node a certificate of another CA than that of the rack.
func (r *rack) certify(n *node) {
	dir := r.t.TempDir()
	authority, err := certs.OpenAuthority(dir)
	if err == nil {
		err = authority.Issue(n.ID, nil)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.untrusted = n
	n.Configure(func(s *server.Config) {
		if r.untrusted == n {
			s.PeerTLSCA, s.PeerTLSCert, s.PeerTLSKey = certs.CAFile(dir), certs.CertFile(dir, n.ID), certs.KeyFile(dir, n.ID)
		}
	})
}

// purpose reads the flag of a restore or a recovery. OWN is the cluster of the machine's data.
func (c call) purpose() lifecycle.Purpose {
	s := c.n.Settings()
	purpose := lifecycle.Purpose{Copy: c.text == "--copy", Replace: c.text != "--copy", NamesOthers: len(s.Join) > 0 || len(s.InitialCluster) > 1 || len(s.Peers) > 1}
	if letters, found := strings.CutPrefix(c.text, "--replace="); found {
		for letter := range strings.SplitSeq(letters, ",") {
			if letter == "OWN" {
				c.stop(c.n)
				letter = c.letter(c.n.Disk().Identity().ClusterID)
			}
			purpose.IDs = append(purpose.IDs, c.clusters[letter[0]-'A'])
		}
	}
	return purpose
}

// recoverAsOffered recovers a node with --replace. If the command asks for IDs, it takes the longest offer.
func (c call) recoverAsOffered() {
	c.stop(c.n)
	purpose := c.purpose()
	_, err := c.n.TryRecover(purpose)
	if doubt, ok := errors.AsType[*lifecycle.PurposeError](err); ok {
		purpose.IDs = doubt.Choices[len(doubt.Choices)-1]
		_, err = c.n.TryRecover(purpose)
	}
	c.begin(err)
}

// begin starts the node of a new cluster, unless its command has failed.
func (c call) begin(err error) {
	if doubt, ok := errors.AsType[*lifecycle.PurposeError](err); ok {
		problem, _, _ := strings.Cut(doubt.Problem, "\n")
		c.print("%s; it offers %v, or a copy: %t", problem, doubt.Choices, doubt.MayCopy)
	} else if err != nil {
		c.print("%v", err)
	} else {
		c.letter(c.n.Disk().Identity().ClusterID)
		c.start(c.n)
	}
}
