package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/fsm"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/workload"
	"tally/jepsen-lite/journal"
	"tally/server"
)

// clientHost is the network host of all clients.
const clientHost = "clients"

// world is one simulated cluster with its clients.
type world struct {
	dir          string // for history and journals
	plan         Plan
	planted      Planted
	unsyncedLogs bool // disks report syncs of the log without doing them
	cluster      *clustertest.Cluster
	recorder     *history.Recorder
	suite        *workload.Suite
	mistakes     sync.Map // changes of the settings, by node; see restartWith
	throttled    nodes    // their disks stay slow; it changes only between faults

	mu         sync.Mutex
	clocks     map[string]*clock
	journals   []*journal.Journal // one for each process
	members    []string           // the members that operators want, and that clients use
	removed    map[string]bool    // members whose removal was acknowledged
	ports      map[string]int     // peer ports of nodes that have moved
	mayEnd     map[string]int     // faults in progress after which a node may end itself
	targets    map[string]int     // faults in progress, by node
	violations []string
	created    int // number of nodes
}

// newWorld creates the cluster and starts its nodes. Call it in a synctest bubble.
func newWorld(t *testing.T, dir string, plan Plan, planted Planted) *world {
	recorder, err := history.Open(filepath.Join(dir, checker.HistoryFile), newOrderedClock())
	if err = errors.Join(err, os.Mkdir(filepath.Join(dir, checker.JournalsDir), 0o755)); err != nil {
		t.Fatal(err)
	}
	w := &world{
		dir:      dir,
		plan:     plan,
		planted:  planted,
		recorder: recorder,
		clocks:   map[string]*clock{},
		removed:  map[string]bool{},
		ports:    map[string]int{},
		mayEnd:   map[string]int{},
		targets:  map[string]int{},
		created:  plan.Nodes,
	}
	for i := range plan.Nodes {
		w.members = append(w.members, fmt.Sprintf("n%d", i+1))
	}
	w.cluster = clustertest.New(t, clustertest.Options{
		Nodes:         plan.Nodes,
		TLS:           plan.TLS,
		MonotonicLogs: plan.MonotonicLogs,
		Stopped:       true,
		Configure:     w.configure,
		Observe:       w.observe,
		Ended:         w.ended,
	})
	for i := plan.Nodes; plan.Peers && i < membersMax; i++ {
		w.cluster.Add(fmt.Sprintf("n%d", i+1))
	}
	if plan.Peers {
		w.cluster.Add(stranger)
	}
	w.throttleIfDue(0)
	for _, n := range w.cluster.Nodes() {
		n.Configure(func(config *server.Config) { config.InitialCluster = w.withAddresses(config.InitialCluster) })
		if plan.Peers {
			w.listPeers(n)
		}
		w.connect(n)
		if w.isMember(n.ID) {
			w.start(n)
		}
	}
	return w
}

// newOrderedClock returns a clock of virtual time that advances by a nanosecond per call. So events
// at the same moment of virtual time keep their order.
func newOrderedClock() history.Clock {
	start := time.Now()
	var last time.Duration
	return func() time.Duration { // called with the recorder locked
		last = max(last+1, time.Since(start))
		return last
	}
}

func (w *world) configure(config *server.Config) {
	w.plan.configure(config)
	config.Clock = w.clock(config.NodeID).now
	if w.planted.Configure != nil {
		w.planted.Configure(config)
	}
}

func (w *world) clock(id string) *clock {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clocks[id] == nil {
		w.clocks[id] = &clock{}
	}
	return w.clocks[id]
}

// observe returns the state machine of a new process. It writes a journal.
func (w *world) observe(id string, machine *fsm.Machine, alive func() bool) raft.FSM {
	w.mu.Lock()
	defer w.mu.Unlock()
	number := len(w.journals) + 1
	j, err := journal.Open(filepath.Join(w.dir, checker.JournalsDir, id+".jsonl"), number)
	if err != nil {
		panic(err)
	}
	j.Alive = alive
	w.journals = append(w.journals, j)
	applied := journal.Machine(machine)
	if w.planted.Machine != nil {
		applied = w.planted.Machine(id, machine)
	}
	observed := j.Observe(applied).(raft.BatchingFSM)
	if number%2 == 0 {
		return observed
	}
	return oneByOne{observed}
}

// oneByOne applies one entry at a time, so that the journal has the state hash at every index. Half
// of the processes use it, and the rest apply whole batches. Both must reach the same states.
type oneByOne struct{ raft.BatchingFSM }

func (m oneByOne) ApplyBatch(entries []*raft.Log) []any {
	responses := make([]any, 0, len(entries))
	for i := range entries {
		responses = append(responses, m.BatchingFSM.ApplyBatch(entries[i:i+1])...)
	}
	return responses
}

// ended is called when a node has ended itself.
func (w *world) ended(id string, failure error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mayEnd[id] == 0 && slices.Contains(w.members, id) {
		w.violations = append(w.violations, fmt.Sprintf("%s ended itself without a reason: %v", id, failure))
	}
}

// expectEnd allows a node to end itself until done is called.
func (w *world) expectEnd(id string) (done func()) { return w.count(w.mayEnd, id) }

// target records a fault on a node until done is called.
func (w *world) target(id string) (done func()) { return w.count(w.targets, id) }

// count counts a fault on a node until done is called.
func (w *world) count(faults map[string]int, id string) (done func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	faults[id]++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		faults[id]--
	}
}

// targeted returns the number of faults in progress on a node.
func (w *world) targeted(id string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.targets[id]
}

func (w *world) violation(format string, arguments ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violations = append(w.violations, fmt.Sprintf(format, arguments...))
}

// connect connects a new machine to the network.
func (w *world) connect(n *clustertest.Node) {
	hosts := []string{clientHost}
	for _, other := range w.cluster.Nodes() {
		hosts = append(hosts, other.ID)
	}
	for _, host := range hosts {
		if host != n.ID {
			w.cluster.Network().Delay(host, n.ID, w.plan.latency(host, n.ID))
			w.cluster.Network().Delay(n.ID, host, w.plan.latency(n.ID, host))
		}
	}
	w.healDisk(n)
}

// healDisk ends all faults of a disk except for its write latency.
func (w *world) healDisk(n *clustertest.Node) {
	n.Disk().Heal()
	fault := memdisk.Fault{Delay: w.plan.SyncTime, Unsynced: w.unsyncedLogs}
	if fault.Delay > 0 || fault.Unsynced {
		n.Disk().Inject(storage.OpStoreLogs, fault)
	}
}

// start starts a node. Only a removed node may refuse to start. If another fault crashes the
// process during its start, that fault also starts the next one.
func (w *world) start(n *clustertest.Node) {
	if n.Running() {
		return
	}
	err := n.TryStart()
	if err == nil || errors.Is(err, clustertest.ErrRunning) || errors.Is(err, clustertest.ErrCrashed) || !w.isMember(n.ID) {
		return
	}
	w.violation("%s does not start: %v", n.ID, err)
}

// leader returns the leader, or nil.
func (w *world) leader() *clustertest.Node {
	return w.cluster.Leader(slices.DeleteFunc(w.nodes(), func(n *clustertest.Node) bool { return !n.Running() })...)
}

// dial connects a client to a node.
func (w *world) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return w.cluster.Network().Host(clientHost).Dial(ctx, address)
}
