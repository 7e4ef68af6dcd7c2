package rafttransport_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
	"tally/internal/replication/rafttransport"
	"tally/internal/testkit/peertest"
	"tally/internal/testkit/pipenet"
)

func TestTransportKeepsWhatTheLibraryAsksFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		var transport raft.Transport = c.open("n1", nil)
		if _, ok := transport.(raft.WithPreVote); !ok {
			t.Error("no pre-vote: a node that was away would end the leader's term when it comes back")
		}
		if _, ok := transport.(raft.WithClose); !ok {
			t.Error("no Close: Raft's shutdown would leave the transport open")
		}
		if got := transport.LocalAddr(); got != "n1:9101" {
			t.Errorf("local address %s, want the advertised one", got)
		}
	})
}

// bareTransport returns the library's transport, for tests that show its faults.
func bareTransport(t *testing.T, network *pipenet.Network, id string) *raft.NetworkTransport {
	t.Helper()
	host := network.Host(id)
	l, err := host.Listen(peertest.Address(id))
	if err != nil {
		t.Fatal(err)
	}
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: bareLayer{l, host}, MaxPool: 3, MaxRPCsInFlight: 1, Timeout: 2 * time.Second, Logger: hclog.NewNullLogger(),
	})
	t.Cleanup(func() {
		if err := transport.Close(); err != nil {
			t.Error(err)
		}
		host.Crash()
	})
	return transport
}

type bareLayer struct {
	net.Listener
	host *pipenet.Host
}

func (l bareLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.host.Dial(peertest.Within(timeout), string(address))
}

// TestHeartbeatsTakeTheMainGoroutine: the handler that Raft sets is never called
// (hashicorp/raft#695). The library's transport calls it.
func TestHeartbeatsTakeTheMainGoroutine(t *testing.T) {
	for _, test := range []struct {
		name  string
		bare  bool
		wants string
	}{
		{"this transport", false, "consumer"},
		{"the library alone", true, "handler"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n1, n2 := twoTransports(newCluster(t), test.bare)
				seen := make(chan string, 1)
				done := make(chan struct{})
				defer close(done)
				n2.SetHeartbeatHandler(func(rpc raft.RPC) {
					seen <- "handler"
					rpc.Respond(&raft.AppendEntriesResponse{}, nil)
				})
				go func() {
					select {
					case rpc := <-n2.Consumer():
						seen <- "consumer"
						rpc.Respond(&raft.AppendEntriesResponse{}, nil)
					case <-done:
					}
				}()
				heartbeat := raft.AppendEntriesRequest{RPCHeader: header("n1"), Term: 7}
				if err := n1.AppendEntries("n2", "n2:9101", &heartbeat, &raft.AppendEntriesResponse{}); err != nil {
					t.Fatal(err)
				}
				if got := <-seen; got != test.wants {
					t.Errorf("the heartbeat came to the %s, want the %s", got, test.wants)
				}
			})
		})
	}
}

// TestNoMoreIsCommittedThanSent: a follower of the library commits its whole log up to the
// commit index in a request. The end of its log may be from a deposed leader.
func TestNoMoreIsCommittedThanSent(t *testing.T) {
	entries := []*raft.Log{{Index: 11, Term: 7}, {Index: 12, Term: 7}}
	for _, test := range []struct {
		name      string
		bare      bool
		entries   []*raft.Log
		commit    uint64
		committed uint64
	}{
		{"entries that end before the commit index", false, entries, 20, 12},
		{"no entries", false, nil, 20, 10},
		{"entries beyond the commit index", false, entries, 11, 11},
		{"the library alone", true, entries, 20, 20},
	} {
		t.Run(test.name, func(t *testing.T) {
			onBothPaths(t, func(t *testing.T, c *cluster) {
				n1, n2 := twoTransports(c, test.bare)
				c.pipelines = c.pipelines && !test.bare
				appendEntries := c.path(n1, n2)
				seen := make(chan uint64, 1)
				go func() {
					rpc := <-n2.Consumer()
					seen <- rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex
					rpc.Respond(&raft.AppendEntriesResponse{}, nil)
				}()
				request := raft.AppendEntriesRequest{
					RPCHeader: header("n1"), Term: 7, PrevLogEntry: 10, PrevLogTerm: 7,
					Entries: test.entries, LeaderCommitIndex: test.commit,
				}
				if _, err := appendEntries(&request); err != nil {
					t.Fatal(err)
				}
				if got := <-seen; got != test.committed {
					t.Errorf("the follower may commit up to %d, want %d", got, test.committed)
				}
				if request.LeaderCommitIndex != test.commit {
					t.Error("the leader's own request was changed")
				}
			})
		})
	}
}

func twoTransports(c *cluster, bare bool) (n1, n2 raft.Transport) {
	if bare {
		return bareTransport(c.t, c.Network, "n1"), bareTransport(c.t, c.Network, "n2")
	}
	return c.open("n1", nil), c.open("n2", nil)
}

// rafts has three Raft nodes in one bubble.
type rafts struct {
	*cluster
	ids       []string
	nodes     map[string]*raft.Raft
	machines  map[string]*machine
	gates     map[string]*gate
	stores    map[string]*failingStore
	sends     map[string]raft.Transport // without the gates
	addresses map[string]*addresses     // what each node knows of addresses
}

func newRafts(c *cluster, bare bool) *rafts {
	r := &rafts{
		cluster: c, ids: []string{"n1", "n2", "n3"},
		nodes: map[string]*raft.Raft{}, machines: map[string]*machine{}, gates: map[string]*gate{},
		stores: map[string]*failingStore{}, sends: map[string]raft.Transport{}, addresses: map[string]*addresses{},
	}
	for _, id := range r.ids {
		var transport raft.Transport
		if bare {
			transport = bareTransport(c.t, r.Network, id)
		} else {
			r.addresses[id] = &addresses{}
			transport = r.open(id, func(config *peer.Config, _ *rafttransport.Config) { config.Resolve = r.addresses[id].get })
		}
		r.start(id, transport)
	}
	return r
}

func (r *rafts) start(id string, transport raft.Transport) {
	r.t.Helper()
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(id)
	config.Logger = hclog.NewNullLogger()
	config.LeaderLeaseTimeout = config.HeartbeatTimeout
	if r.machines[id] == nil {
		r.machines[id], r.gates[id] = &machine{}, &gate{}
		r.stores[id] = &failingStore{InmemStore: raft.NewInmemStore()}
		var servers []raft.Server
		for _, id := range r.ids {
			servers = append(servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(peertest.Address(id))})
		}
		err := raft.BootstrapCluster(config, r.stores[id], r.stores[id], raft.NewDiscardSnapshotStore(), transport, raft.Configuration{Servers: servers})
		if err != nil {
			r.t.Fatal(err)
		}
	} else {
		r.machines[id] = &machine{} // memory is gone, the log is not
	}
	node, err := raft.NewRaft(config, r.machines[id], r.stores[id], r.stores[id], raft.NewDiscardSnapshotStore(),
		gatedTransport{transport, transport.(raft.WithPreVote), transport.(raft.WithClose), r.gates[id]})
	if err != nil {
		r.t.Fatal(err)
	}
	r.nodes[id], r.sends[id] = node, transport
}

func (r *rafts) close() {
	for _, id := range r.ids {
		if err := r.nodes[id].Shutdown().Error(); err != nil {
			r.t.Error(err)
		}
	}
}

// leader waits for a leader, and returns it and the others.
func (r *rafts) leader() (string, []string) {
	r.t.Helper()
	for range 600 {
		for i, id := range r.ids {
			if r.nodes[id].State() == raft.Leader {
				return id, slices.Concat(r.ids[:i], r.ids[i+1:])
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	r.t.Fatal("no leader in a minute")
	return "", nil
}

// converged reports whether all machines soon have the same entries, ending with last.
func (r *rafts) converged(last string) bool {
	r.t.Helper()
	for range 100 {
		same := true
		for _, id := range r.ids {
			entries := r.machines[id].all()
			same = same && len(entries) > 0 && entries[len(entries)-1] == last && slices.Equal(entries, r.machines["n1"].all())
		}
		if same {
			return true
		}
		time.Sleep(100 * time.Millisecond)
	}
	return false
}

func (r *rafts) apply(id, entry string) {
	r.t.Helper()
	if err := r.nodes[id].Apply([]byte(entry), time.Second).Error(); err != nil {
		r.t.Fatalf("%s does not apply %q: %v", id, entry, err)
	}
}

func (r *rafts) String() (s string) {
	for _, id := range r.ids {
		s += fmt.Sprintf("%s: %v; ", id, r.machines[id].all())
	}
	return s
}

// machine records the entries that it applied.
type machine struct {
	mu      sync.Mutex
	entries []string
}

func (m *machine) Apply(log *raft.Log) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.entries = append(m.entries, string(log.Data))
	return nil
}

func (m *machine) all() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.entries)
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("no snapshots") }
func (m *machine) Restore(io.ReadCloser) error         { return errors.New("no snapshots") }

// failingStore fails a given number of appends.
type failingStore struct {
	*raft.InmemStore
	failures atomic.Int64
}

func (s *failingStore) StoreLogs(logs []*raft.Log) error {
	if s.failures.Load() > 0 {
		s.failures.Add(-1)
		return errors.New("the disk says no")
	}
	return s.InmemStore.StoreLogs(logs)
}

// gate delays or refuses the requests of one node.
type gate struct {
	mu   sync.Mutex
	pass func(to raft.ServerID, request any) error // may block; nil lets all pass
}

func (g *gate) set(pass func(to raft.ServerID, request any) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pass = pass
}

func (g *gate) wait(to raft.ServerID, request any) error {
	g.mu.Lock()
	pass := g.pass
	g.mu.Unlock()
	if pass == nil {
		return nil
	}
	return pass(to, request)
}

type gatedTransport struct {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	gate *gate
}

func (g gatedTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := g.gate.wait(id, args); err != nil {
		return err
	}
	return g.Transport.AppendEntries(id, target, args, resp)
}

func (g gatedTransport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	pipeline, err := g.Transport.AppendEntriesPipeline(id, target)
	return gatedPipeline{pipeline, id, g.gate}, err
}

type gatedPipeline struct {
	raft.AppendPipeline
	to   raft.ServerID
	gate *gate
}

func (g gatedPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := g.gate.wait(g.to, args); err != nil {
		return nil, err
	}
	return g.AppendPipeline.AppendEntries(args, resp)
}

func (g gatedTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := g.gate.wait(id, args); err != nil {
		return err
	}
	return g.Transport.RequestVote(id, target, args, resp)
}

func isHeartbeat(request any) bool {
	r, ok := request.(*raft.AppendEntriesRequest)
	return ok && r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// TestDeposedLeaderDoesNotWriteUnderTheNewTerm reproduces hashicorp/raft#695. A new leader is
// elected while the old one's lease lasts. The old leader learns of it from a heartbeat. At
// that moment, a client sends a change to the old leader.
//
// With the library's transport, the old leader writes the change with the index and the term of an
// entry of the new leader. It keeps that entry forever.
func TestDeposedLeaderDoesNotWriteUnderTheNewTerm(t *testing.T) {
	for _, test := range []struct {
		name     string
		bare     bool
		diverges bool
	}{
		{"this transport", false, false},
		{"the library alone", true, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			onBothPaths(t, func(t *testing.T, c *cluster) {
				r := newRafts(c, test.bare)
				defer r.close()
				old, others := r.leader()
				next := others[0]
				r.apply(old, "first")
				if !r.converged("first") {
					t.Fatal(r)
				}
				r.electBehindTheBackOf(old, next, func(letHeartbeatsPass, letAllPass func()) {
					r.apply(next, "new leader's")
					letHeartbeatsPass()
					time.Sleep(200 * time.Millisecond) // one heartbeat arrives
					synctest.Wait()
					err := r.nodes[old].Apply([]byte("old leader's"), time.Second).Error()
					if err == nil {
						t.Error("a deposed leader acknowledged a change")
					}
					letAllPass()
				})
				leader, _ := r.leader()
				r.apply(leader, "last")
				if same := r.converged("last"); same == test.diverges {
					t.Errorf("replicas are equal: %v; %v", same, r)
				}
			})
		})
	}
}

// electBehindTheBackOf makes next the leader of a new term, while old receives nothing from
// it. Then it runs f, which decides when heartbeats and when other requests may reach old.
func (r *rafts) electBehindTheBackOf(old, next string, f func(letHeartbeatsPass, letAllPass func())) {
	r.t.Helper()
	heartbeats, entries := make(chan struct{}), make(chan struct{})
	r.gates[old].set(func(raft.ServerID, any) error { return errors.New("held back") })
	r.gates[next].set(func(to raft.ServerID, request any) error {
		_, isVote := request.(*raft.RequestVoteRequest)
		switch {
		case to != raft.ServerID(old):
		case isVote:
			return errors.New("held back")
		case isHeartbeat(request):
			<-heartbeats
		default:
			<-entries
		}
		return nil
	})
	// A leadership transfer ends with this request, so next does not wait for a time-out.
	timeoutNow := raft.TimeoutNowRequest{RPCHeader: header(old)}
	if err := r.sends[old].TimeoutNow(raft.ServerID(next), raft.ServerAddress(peertest.Address(next)), &timeoutNow, &raft.TimeoutNowResponse{}); err != nil {
		r.t.Fatal(err)
	}
	time.Sleep(50 * time.Millisecond)
	if r.nodes[next].State() != raft.Leader || r.nodes[old].State() != raft.Leader {
		r.t.Fatalf("there should be two leaders: %s is %v, %s is %v", old, r.nodes[old].State(), next, r.nodes[next].State())
	}
	f(func() { close(heartbeats) }, func() {
		close(entries)
		r.gates[old].set(nil)
	})
}

// TestRejectedAppendsDoNotStopReplication: a follower catches up after it could not store
// entries (hashicorp/raft#611, #612).
func TestRejectedAppendsDoNotStopReplication(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		r := newRafts(c, false)
		defer r.close()
		leader, others := r.leader()
		r.apply(leader, "first")
		for round := range 20 {
			r.stores[others[0]].failures.Store(3)
			for i := range 50 {
				r.nodes[leader].Apply(fmt.Appendf(nil, "%d.%d", round, i), 0)
			}
			time.Sleep(time.Second)
		}
		r.apply(leader, "last")
		if !r.converged("last") {
			t.Error(r)
		}
	})
}

// TestRaftFindsANodeThatMoved: Raft's configuration still has the old address.
func TestRaftFindsANodeThatMoved(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		r := newRafts(c, false)
		defer r.close()
		leader, others := r.leader()
		moved := others[0]
		r.apply(leader, "first")
		if err := r.nodes[moved].Shutdown().Error(); err != nil {
			t.Fatal(err)
		}
		peertest.Close(t, r.Ports[moved])
		r.apply(leader, "while it was away")

		// Another node of the cluster now has its address.
		stranger := countRequests(r.open("n9", func(config *peer.Config, _ *rafttransport.Config) {
			config.Network, config.ListenAddr = r.Network.Host(moved), peertest.Address(moved)
		}))
		time.Sleep(10 * time.Second)

		for _, id := range r.ids {
			r.addresses[id].set(moved, "elsewhere:1")
		}
		r.start(moved, r.open(moved, func(config *peer.Config, _ *rafttransport.Config) {
			config.Network, config.ListenAddr = r.Network.Host("elsewhere"), "elsewhere:1"
		}))
		leader, _ = r.leader()
		r.apply(leader, "last")
		if !r.converged("last") {
			t.Error(r)
		}
		if n := stranger(); n != 0 {
			t.Errorf("%d requests came to the node at the old address", n)
		}
	})
}

// TestNodesWithTheSameAddressDoNotShareAVote: nodes may advertise the same address by mistake, and
// a new node may get the address of an earlier one.
func TestNodesWithTheSameAddressDoNotShareAVote(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		r := newRafts(c, false)
		defer r.close()
		r.leader()
		getsVote := func(candidate string) bool {
			from := r.sends[candidate]
			request := raft.RequestVoteRequest{RPCHeader: header(candidate), Term: 100, LastLogIndex: 100, LastLogTerm: 99, LeadershipTransfer: true}
			request.Addr = from.EncodePeer(raft.ServerID(candidate), "shared:9101")
			var answer raft.RequestVoteResponse
			if err := from.RequestVote("n3", "n3:9101", &request, &answer); err != nil {
				t.Fatal(err)
			}
			return answer.Granted
		}
		for range 2 { // the second time it repeats its request
			if !getsVote("n1") {
				t.Error("n1 gets no vote")
			}
		}
		if getsVote("n2") {
			t.Error("n3 votes for two nodes in one term")
		}
	})
}

// TestRaftSurvivesPartitions cuts off the leader again and again.
func TestRaftSurvivesPartitions(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		r := newRafts(c, false)
		defer r.close()
		for round := range 10 {
			old, others := r.leader()
			r.apply(old, fmt.Sprint("before ", round))
			before := r.Network.Traffic(old, others[0])
			r.Network.Partition([]string{old}, others)
			time.Sleep(10 * time.Second)
			if now := r.Network.Traffic(old, others[0]); now.Stalled+now.Waited == before.Stalled+before.Waited {
				t.Fatalf("the partition of %s was not felt: %s", old, r.Network)
			}
			leader, _ := r.leader()
			if leader == old {
				t.Fatalf("%s leads in the minority", old)
			}
			r.apply(leader, fmt.Sprint("during ", round))
			r.Network.HealAll()
			if !r.converged(fmt.Sprint("during ", round)) {
				t.Fatal(r)
			}
		}
	})
}

// countRequests returns a function that waits for the end of the test and returns the number
// of requests that reached Raft.
func countRequests(transport raft.Transport) func() int {
	n := 0
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-transport.Consumer():
				n++
			case <-time.After(time.Minute):
				return
			}
		}
	}()
	return func() int {
		<-done
		return n
	}
}

// TestRaftShutdownLeavesCallsAlone: the library closes its transport when it shuts down. A
// node that stops still has to answer calls.
func TestRaftShutdownLeavesCallsAlone(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		r := newRafts(c, false)
		defer r.close()
		r.leader()
		if err := r.nodes["n2"].Shutdown().Error(); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); !errors.Is(err, peer.ErrNotSent) {
			t.Errorf("Raft's addresses are not for calls: %v", err)
		}
		r.addresses["n1"].set("n2", peertest.Address("n2"))
		time.Sleep(time.Second)
		if _, err := r.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err != nil {
			t.Error(err)
		}
	})
}
