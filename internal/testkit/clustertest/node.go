package clustertest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster"
	"tally/fsm"
	"tally/internal/replication/storage"
	"tally/internal/system/certs"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// Node is a machine with a disk. It can run one process at a time, and outlives its processes.
type Node struct {
	ID      string
	cluster *Cluster

	mu        sync.Mutex
	disk      *memdisk.Disk
	configure []func(*server.Config)
	process   *process // nil if none runs
	failure   error    // why the last process ended itself
}

func newNode(c *Cluster, id string) *Node {
	return &Node{ID: id, cluster: c, disk: c.options.newDisk()}
}

// Configure changes the configuration of all later starts.
func (n *Node) Configure(change func(*server.Config)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.configure = append(n.configure, change)
}

// Start starts the node and fails the test if it cannot.
func (n *Node) Start() {
	n.cluster.t.Helper()
	if err := n.TryStart(); err != nil {
		n.cluster.t.Fatalf("cannot start %s: %v", n.ID, err)
	}
}

// Errors of TryStart.
var (
	ErrRunning = errors.New("a process runs already")
	ErrCrashed = errors.New("the process has crashed during its start")
)

// TryStart starts the node and returns the error if it cannot.
func (n *Node) TryStart() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process != nil {
		return fmt.Errorf("%s: %w", n.ID, ErrRunning)
	}
	n.failure = nil
	p := newProcess(n)
	n.process = p
	config := n.configLocked(p)
	n.mu.Unlock() // a process that fails during its start calls ended, which locks mu
	err := p.open(config)
	n.mu.Lock()
	if err != nil && n.process == p {
		n.process = nil
	}
	return err
}

func (n *Node) configLocked(p *process) server.Config {
	config := server.Default()
	config.NodeID = n.ID
	config.DataDir = "/data/" + n.ID // only for messages
	config.HTTPAddr = n.ID + ":8101"
	config.PeerAddr = n.ID + ":9101"
	config.Insecure = true
	config.AllowedHosts = []string{"example.com"} // the default host of httptest.NewRequest
	config.CommitTimeout = 20 * time.Millisecond  // fewer empty Raft messages to simulate
	config.Logger = n.cluster.log.logger(n.ID)
	config.Clock = time.Now
	config.Fatal = p.fatal
	config.Network = p.network
	config.OpenStorage = p.openStorage
	if dir := n.cluster.tlsDir; dir != "" {
		n.certify(dir, &config)
	}
	if observe := n.cluster.options.Observe; observe != nil {
		config.Observe = func(m *fsm.Machine) raft.FSM { return observe(n.ID, m, p.alive) }
	}
	if n.cluster.options.Configure != nil {
		n.cluster.options.Configure(&config)
	}
	for _, change := range n.configure {
		change(&config)
	}
	return config
}

// certify gives the node a certificate, a new one for each start.
func (n *Node) certify(dir string, config *server.Config) {
	authority, err := certs.OpenAuthority(dir)
	if err == nil {
		err = authority.Issue(n.ID, nil)
	}
	if err != nil {
		n.cluster.t.Errorf("no certificate for %s: %v", n.ID, err)
	}
	config.PeerTLSCA, config.PeerTLSCert, config.PeerTLSKey = certs.CAFile(dir), certs.CertFile(dir, n.ID), certs.KeyFile(dir, n.ID)
}

// Crash cuts the power of the node; see the package comment. It does nothing if the node does not
// run.
func (n *Node) Crash() {
	n.mu.Lock()
	p := n.process
	n.mu.Unlock()
	if p != nil {
		p.crash(nil)
	}
}

// Kill ends the node's process like SIGKILL: everything written is on the disk, synced or not.
func (n *Node) Kill() {
	n.mu.Lock()
	p := n.process
	n.mu.Unlock()
	if p != nil {
		p.kill()
	}
}

// Restart crashes the node if it runs, and starts it.
func (n *Node) Restart() {
	n.cluster.t.Helper()
	n.Crash()
	n.Start()
}

// Close stops the node like SIGTERM, within its shutdown timeout. It does nothing if the node is
// still starting.
func (n *Node) Close() error {
	p := n.current()
	if p == nil {
		return nil
	}
	err := p.close()
	n.ended(p, nil)
	return err
}

// ended records the end of a process.
func (n *Node) ended(p *process, failure error) {
	n.mu.Lock()
	mine := n.process == p
	if mine {
		n.process, n.failure = nil, failure
	}
	n.mu.Unlock()
	if ended := n.cluster.options.Ended; mine && failure != nil && ended != nil {
		ended(n.ID, failure)
	}
}

// Wipe crashes the node and gives it an empty disk.
func (n *Node) Wipe() {
	n.Crash()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disk = n.cluster.options.newDisk()
}

// SetAside is Wipe with the mark of "tally set-aside". It returns the old disk.
func (n *Node) SetAside() *memdisk.Disk {
	old := n.Disk()
	n.Wipe()
	n.Disk().SetAside.Store(true)
	n.Disk().Old = append([]*memdisk.Disk{old}, old.Old...)
	return old
}

// PutBack crashes the node and replaces its disk with an earlier copy, like restoring a backup.
func (n *Node) PutBack(earlier *memdisk.Disk) {
	n.Crash()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disk = earlier
}

// CopyOf gives the node a copy of original's disk and original's node ID. The node keeps its own
// addresses.
func (n *Node) CopyOf(original *Node) {
	n.Configure(func(config *server.Config) { config.NodeID = original.ID })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disk = original.Disk().Copy()
}

// Recover is TryRecover with --replace. It fails the test if the command would fail.
func (n *Node) Recover() cluster.Survivor {
	n.cluster.t.Helper()
	survivor, err := n.TryRecover(cluster.Purpose{Replace: true})
	if err != nil {
		n.cluster.t.Fatalf("cannot recover %s: %v", n.ID, err)
	}
	return survivor
}

// TryRecover crashes the node and converts its data into a new single-node cluster, like "tally recover".
// It does not check whether other members run.
func (n *Node) TryRecover(purpose cluster.Purpose) (cluster.Survivor, error) {
	n.Crash()
	id, machine := n.Disk().Identity().NodeID, fsm.NewMachine(fsm.Config{})
	store, err := n.openDisk(n.Disk(), id)
	if err != nil {
		return cluster.Survivor{}, err
	}
	survivor, err := cluster.ReadSurvivor(store, machine)
	if err = errors.Join(err, store.Close()); err != nil {
		return survivor, err
	}
	return survivor, n.beginCluster(id, machine, purpose, &survivor)
}

// TryRestore crashes the node and replaces its data with that of a backup, like "tally restore".
func (n *Node) TryRestore(backup []byte, purpose cluster.Purpose) error {
	n.Crash()
	machine := fsm.NewMachine(fsm.Config{})
	if err := machine.Restore(io.NopCloser(bytes.NewReader(backup))); err != nil {
		return err
	}
	return n.beginCluster(n.Settings().NodeID, machine, purpose, nil)
}

func (n *Node) beginCluster(id string, machine *fsm.Machine, purpose cluster.Purpose, survivor *cluster.Survivor) error {
	old, disk := n.Disk(), n.cluster.options.newDisk()
	replaces, err := cluster.ResolvePurpose(purpose, old.Folders, machine.ClusterID(), survivor)
	if err != nil {
		return err
	}
	store, err := n.openDisk(disk, id)
	if err != nil {
		return err
	}
	err = errors.Join(cluster.BeginCluster(store, machine, cluster.Beginning{Replaces: replaces, ClockError: n.cluster.CommandClockError}), store.Close())
	disk.Kill()
	disk.Old = old.Old
	n.PutBack(disk)
	return err
}

func (n *Node) openDisk(disk *memdisk.Disk, id string) (*storage.Store, error) {
	return storage.Assemble(disk.Open(), storage.Config{NodeID: id, HighestLevel: uint8(fsm.HighestLevel), Fatal: func(err error) { n.cluster.t.Error(err) }})
}

// Settings returns what the calls of Configure make of a configuration that has only the node's ID and address.
func (n *Node) Settings() server.Config {
	n.mu.Lock()
	defer n.mu.Unlock()
	config := server.Config{NodeID: n.ID, PeerAddr: n.ID + ":9101"}
	for _, change := range n.configure {
		change(&config)
	}
	return config
}

// Move changes the peer port from the next start on.
func (n *Node) Move(port int) {
	n.Configure(func(config *server.Config) { config.PeerAddr = fmt.Sprintf("%s:%d", n.ID, port) })
}

// Disk returns the node's disk, where tests inject faults. It outlives a Crash.
func (n *Node) Disk() *memdisk.Disk {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disk
}

// Running reports whether a process runs.
func (n *Node) Running() bool { return n.Process() != nil }

// Process returns the running node, or nil.
func (n *Node) Process() *server.Node {
	if p := n.current(); p != nil {
		return p.node
	}
	return nil
}

// current returns the running process if its start is complete, else nil.
func (n *Node) current() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process == nil || !n.process.opened() {
		return nil
	}
	return n.process
}

// Failure returns why the last process ended itself, or nil if it did not.
func (n *Node) Failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failure
}

// WaitFailure waits until the node has ended itself and returns the reason.
func (n *Node) WaitFailure() error {
	n.cluster.t.Helper()
	n.cluster.WaitFor(n.ID+" to end itself", func() bool { return n.Failure() != nil })
	return n.Failure()
}

// Machine returns the state machine of a running node.
func (n *Node) Machine() *fsm.Machine {
	p := n.Process()
	if p == nil {
		n.cluster.t.Helper()
		n.cluster.t.Fatalf("%s does not run; it ended itself because of: %v", n.ID, n.Failure())
	}
	return p.Machine()
}

// MemberID returns the node ID of the running process, or else ID. They differ with Config.Peers.
func (n *Node) MemberID() string {
	if p := n.Process(); p != nil {
		return p.ID()
	}
	return n.ID
}

// LeaderID returns the leader that this node reports, "" if it knows none or does not run. A
// generated ID is shortened to the name of its machine.
func (n *Node) LeaderID() string {
	p := n.Process()
	if p == nil {
		return ""
	}
	leader := p.Cluster().Leader()
	if leader == nil {
		return ""
	}
	return storage.NameOf(leader.ID)
}

// Ready returns the state of the named readiness condition.
func (n *Node) Ready(name string) (ok bool, detail string) {
	p := n.Process()
	if p == nil {
		return false, "it does not run"
	}
	for _, check := range p.Cluster().Ready(true) {
		if check.Name == name {
			return check.OK, check.Detail
		}
	}
	return false, "there is no such condition"
}
