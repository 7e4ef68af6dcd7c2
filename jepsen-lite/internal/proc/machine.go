//go:build linux

package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"tally/internal/launch"
	"tally/internal/system/certs"
	"tally/internal/testkit/s3test"
	"tally/internal/testkit/slowdisk"
)

// Machine is where a node runs. Its address, disk and clock stay the same during the run. After the
// node was removed from the cluster, another one takes its place.
type Machine struct {
	Name  string // m1, m2, ...
	Disk  *Disk
	Syncs *slowdisk.Disk // nil without Config.SlowSyncs

	cluster  *Cluster
	thread   *thread   // starts the nodes in the machine's network namespace
	firewall *firewall // nil on the loopback interface

	host   string // its address
	http   string // host:port for clients
	peer   string // host:port that other nodes dial
	listen string // host:port of the peer listener; differs from peer if there is a proxy
	bucket string // URL of the archive's service, or ""

	mu      sync.Mutex
	node    string   // ID of the current or last node
	join    bool     // the node joins after the bootstrap
	current *process // nil before the first start
	earlier []*process
}

// process is one process of a node.
type process struct {
	*launch.Process
	node     string
	expected bool // a fault may end the process; guarded by Machine.mu
}

func (p *process) hasExited() bool {
	_, exited := p.Exit()
	return exited
}

// Exit is how the process of a node ended.
type Exit struct {
	Node string
	launch.Exit
}

func (e Exit) String() string {
	if e.Signal != 0 {
		return fmt.Sprintf("%s (pid %d) was ended by the signal %v", e.Node, e.PID, e.Signal)
	}
	return fmt.Sprintf("%s (pid %d) ended itself with code %d", e.Node, e.PID, e.Code)
}

// Node returns the ID of the node on the machine.
func (m *Machine) Node() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node
}

// URL returns the node's URL for clients.
func (m *Machine) URL() string { return "http://" + m.http }

// RedisAddr returns the node's address for Redis clients.
func (m *Machine) RedisAddr() string { return hostPort(m.host, redisPort) }

// PeerAddr returns the node's address for other nodes.
func (m *Machine) PeerAddr() string { return m.peer }

// LogPath returns the file with the output of all nodes on the machine.
func (m *Machine) LogPath() string { return filepath.Join(m.cluster.config.Dir, "logs", m.Name+".log") }

// JournalPath returns the journal of a node.
func (c *Cluster) JournalPath(node string) string {
	return filepath.Join(c.config.Dir, "journals", node+".jsonl")
}

func (m *Machine) clockPath() string { return filepath.Join(m.cluster.config.Dir, "clocks", m.Name) }

// PID returns the ID of the running process, 0 if there is none.
func (m *Machine) PID() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil || m.current.hasExited() {
		return 0
	}
	return m.current.PID
}

// Running reports whether a node runs. It may be paused.
func (m *Machine) Running() bool { return m.PID() != 0 }

// State returns the state of the process as in proc(5), for example T if it is paused. 0 means that
// there is none.
func (m *Machine) State() byte {
	if pid := m.PID(); pid != 0 {
		return processState(pid)
	}
	return 0
}

// WaitsForDisk reports whether a thread of the node is in uninterruptible sleep.
func (m *Machine) WaitsForDisk() bool {
	return slices.Contains(threadStates("/proc/"+strconv.Itoa(m.PID())), 'D')
}

// Start starts the node unless it runs. It does not wait until the node is ready.
func (m *Machine) Start() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current != nil && !m.current.hasExited() {
		return nil
	}
	if err := m.Disk.Mount(); err != nil {
		return err // otherwise the node would write to the disk that all machines share
	}
	if err := os.MkdirAll(m.Disk.Dir(), 0o755); err != nil {
		return err
	}
	if m.cluster.config.TLS {
		if err := certs.Make(m.cluster.tlsDir(), []string{m.node}, nil); err != nil {
			return err
		}
	}
	env := []string{envJournal + "=" + m.cluster.JournalPath(m.node), envClock + "=" + m.clockPath(), envStall + "=" + m.cluster.stallPath()}
	env = append(env, s3test.Environ()...)
	command := append([]string{m.cluster.config.Binary}, m.flagsLocked()...)
	if m.Syncs != nil {
		command = m.Syncs.Command(command...)
	}
	var p *launch.Process
	var err error
	m.thread.do(func() { p, err = launch.Start(m.LogPath(), env, command[0], command[1:]...) })
	if err != nil {
		return err
	}
	if m.current != nil {
		m.earlier = append(m.earlier, m.current)
	}
	m.current = &process{Process: p, node: m.node}
	return nil
}

// flagsLocked returns the flags of the node.
func (m *Machine) flagsLocked() []string {
	c := m.cluster
	args := []string{
		"--node-id", m.node, "--data-dir", m.Disk.Dir(), "--insecure",
		"--http-addr", m.http, "--peer-addr", m.listen, "--advertise-peer-addr", m.peer, "--redis-addr", m.RedisAddr(),
	}
	switch {
	case c.config.Peers:
		args = append(args, "--peers", *c.peers.Load())
	case m.join:
		for _, other := range c.machines {
			if other != m {
				args = append(args, "--join", other.peer)
			}
		}
	default:
		args = append(args, "--initial-cluster", c.initial)
	}
	if dir := c.tlsDir(); c.config.TLS {
		args = append(args, "--peer-tls-ca", certs.CAFile(dir), "--peer-tls-cert", certs.CertFile(dir, m.node), "--peer-tls-key", certs.KeyFile(dir, m.node))
	}
	if urls := c.config.ClientURLs; len(urls) > 0 {
		args = append(args, "--advertise-http-url", urls[slices.Index(c.machines, m)])
	}
	args = append(args, m.archiveFlags()...)
	return append(args, c.config.Flags...)
}

// errNoProcess is returned for a machine without a running node.
var errNoProcess = errors.New("no node runs there")

// running returns the running process. endExpected marks its end as expected.
func (m *Machine) running(endExpected bool) (*process, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil || m.current.hasExited() {
		return nil, fmt.Errorf("%s: %w", m.Name, errNoProcess)
	}
	if endExpected {
		m.current.expected = true
	}
	return m.current, nil
}

// Kill ends the node with SIGKILL and waits for its end. It returns an error if no node runs, or if
// the process ended in another way.
func (m *Machine) Kill() (Exit, error) {
	exit, err := m.end(syscall.SIGKILL, 10*time.Second)
	if err == nil && exit.Signal != syscall.SIGKILL {
		err = fmt.Errorf("instead of being killed, %v", exit)
	}
	return exit, err
}

// Stop asks the node to shut down and waits for its end.
func (m *Machine) Stop() (Exit, error) { return m.end(syscall.SIGTERM, 20*time.Second) }

func (m *Machine) end(s syscall.Signal, limit time.Duration) (Exit, error) {
	p, err := m.running(true)
	if err != nil {
		return Exit{}, err
	}
	exit, err := p.End(s, limit)
	return Exit{p.node, exit}, err
}

// Pause stops the node's process with SIGSTOP.
func (m *Machine) Pause() error { return m.send(syscall.SIGSTOP) }

// Resume continues a paused node.
func (m *Machine) Resume() error { return m.send(syscall.SIGCONT) }

func (m *Machine) send(s syscall.Signal) error {
	p, err := m.running(false)
	if err != nil {
		return err
	}
	return p.Signal(s)
}

// ExpectEnd sets whether a fault in progress may end the node.
func (m *Machine) ExpectEnd(expected bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current != nil && (expected || !m.current.hasExited()) {
		m.current.expected = expected
	}
}

// AwaitEnd waits until the node ends by itself. It returns an error after limit.
func (m *Machine) AwaitEnd(limit time.Duration) (Exit, error) {
	m.mu.Lock()
	p := m.current
	m.mu.Unlock()
	if p == nil {
		return Exit{}, fmt.Errorf("%s: %w", m.Name, errNoProcess)
	}
	exit, err := p.Wait(limit)
	return Exit{p.node, exit}, err
}

// Replace gives the machine an empty disk and a new node, which joins the cluster under a new ID.
func (m *Machine) Replace() error {
	if m.Running() {
		return fmt.Errorf("%s still runs on %s", m.Node(), m.Name)
	}
	if err := m.Disk.Wipe(); err != nil {
		return err
	}
	id := m.cluster.nextNode()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.node, m.join = id, true
	return nil
}

// BeginCluster makes the node a new cluster with the command "recover" or "restore". It wipes the
// disks of the other nodes, which join at their next start. No node may run.
func (m *Machine) BeginCluster(ctx context.Context, command string, backup []byte) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, m.cluster.config.Binary, command, m.Disk.Dir())
	cmd.Env, cmd.Stdin = []string{envJournal + "=" + m.cluster.JournalPath(m.Node())}, bytes.NewReader(backup)
	var start uint64
	out, err := cmd.CombinedOutput()
	if err == nil {
		_, err = fmt.Sscan(string(out), &start)
	}
	if err != nil {
		return fmt.Errorf("%s on %s: %w: %s", command, m.Name, err, out)
	}
	m.cluster.mu.Lock()
	m.cluster.starts = append(m.cluster.starts, start)
	m.cluster.mu.Unlock()
	// The nodes keep their settings. But --initial-cluster may name none of them once some were replaced.
	replaced := slices.ContainsFunc(m.cluster.machines, func(other *Machine) bool {
		other.mu.Lock()
		defer other.mu.Unlock()
		return other.join
	})
	var errs []error
	for _, other := range m.cluster.machines {
		other.mu.Lock()
		other.join = replaced
		other.mu.Unlock()
		if other != m {
			errs = append(errs, other.Disk.Wipe())
		}
	}
	return errors.Join(errs...)
}

// SetClock skews the node's wall clock by offset.
func (m *Machine) SetClock(offset time.Duration) error {
	// The node may read the file at any time, so replace it atomically.
	aside := m.clockPath() + ".new"
	if err := os.WriteFile(aside, []byte(strconv.FormatInt(offset.Milliseconds(), 10)), 0o644); err != nil {
		return err
	}
	return os.Rename(aside, m.clockPath())
}

// AwaitReady waits until the node reports that it is ready.
func (m *Machine) AwaitReady(ctx context.Context) error {
	for {
		if !m.Running() {
			return fmt.Errorf("%s on %s does not run", m.Node(), m.Name)
		}
		err := m.cluster.client.ready(ctx, m)
		if err == nil {
			return nil
		}
		if !Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("%s on %s is not ready: %w", m.Node(), m.Name, err)
		}
	}
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
