//go:build linux

package proc

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
	"tally/jepsen-lite/internal/proxy"
)

// TestNodesEndWithTheirThread: if a thread ends, for example because the run was killed, its node
// ends too.
func TestNodesEndWithTheirThread(t *testing.T) {
	need.Program(t, "sleep")
	thread, err := startThread(false)
	if err != nil {
		t.Fatal(err)
	}
	var p *launch.Process
	thread.do(func() { p, err = launch.Start(os.DevNull, nil, "sleep", "60") })
	thread.close()
	if err != nil {
		t.Fatal(err)
	}
	if exit, err := p.Wait(waitTimeout); err != nil || exit.Signal != syscall.SIGKILL {
		t.Errorf("exit %+v, %v, want SIGKILL", exit, err)
	}
}

func TestProcessState(t *testing.T) {
	need.Program(t, "sleep")
	// A name with a parenthesis and a space, which proc(5) does not escape.
	name := filepath.Join(t.TempDir(), "a) Z b")
	copyFile(t, "/bin/sleep", name)
	cmd := exec.Command(name, "60")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	await.True(t, "state S", func() bool { return processState(cmd.Process.Pid) == 'S' })
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	await.True(t, "state T", func() bool { return processState(cmd.Process.Pid) == 'T' })
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	await.True(t, "state Z", func() bool { return processState(cmd.Process.Pid) == 'Z' })
	_ = cmd.Wait() // returns an error because the process was killed
	if s := processState(cmd.Process.Pid); s != 0 {
		t.Errorf("state %q of a process that is gone", s)
	}
}

func TestSocketsAreFoundByTheirAddress(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	c, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	sockets, address := listSockets(), endsOf(c.LocalAddr().String(), c.RemoteAddr().String())
	if !slices.Contains(sockets.of(os.Getpid()), address) || slices.Contains(sockets.of(os.Getppid()), address) {
		t.Errorf("%v is not found as ours", c.LocalAddr())
	}
}

// TestCutFindsConnectionsThatShareAPort: Linux gives one local port to several connections if they go
// to different addresses. Each of them still belongs to the machine that dialed it.
func TestCutFindsConnectionsThatShareAPort(t *testing.T) {
	n := openLoopback()
	defer n.dialers.close()
	dialer := net.Dialer{Control: func(_, _ string, socket syscall.RawConn) (err error) {
		failed := socket.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
		return errors.Join(failed, err)
	}, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 99, 0, 2)}}
	var links []Link
	for range 2 {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		c, err := dialer.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		dialer.LocalAddr = c.LocalAddr()
		from := machineWith(t, c.(*net.TCPConn))
		n.machines = append(n.machines, from)
		links = append(links, Link{from, &Machine{peer: listener.Addr().String()}})
	}

	for cut := range links {
		fault := n.begin(&conditionSet{links: links[cut : cut+1], cut: true})
		for i, link := range links {
			from := *dialer.LocalAddr.(*net.TCPAddr) // each connection has its own pointer
			if stalled := n.judge(&from, link.To).Stall == proxy.Forward; stalled != (i == cut) {
				t.Errorf("link %d is cut; link %d is stalled: %v", cut, i, stalled)
			}
		}
		if err := fault.Heal(); err != nil {
			t.Fatal(err)
		}
	}
}

// machineWith returns a machine whose process has the socket of a connection open.
func machineWith(t *testing.T, c *net.TCPConn) *Machine {
	t.Helper()
	need.Program(t, "sleep")
	socket, err := c.File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	holder := exec.CommandContext(t.Context(), "sleep", "600")
	holder.ExtraFiles = []*os.File{socket}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = holder.Wait() }) // the end of the test has killed it
	return &Machine{current: &process{Process: &launch.Process{PID: holder.Process.Pid}}}
}

func TestPartitionDoesNotStallOtherLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		healthy, isolated, target := &Machine{}, &Machine{}, &Machine{peer: "127.0.0.2:9101"}
		old := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
		redialed := &net.TCPAddr{IP: old.IP, Port: 2}
		lists := make(chan map[socketEnds]*Machine)
		n := openLoopback()
		n.dialers = newDialers(func() map[socketEnds]*Machine { return <-lists })
		n.judge(old, target)
		lists <- map[socketEnds]*Machine{endsOf(old.String(), target.peer): healthy}

		n.begin(&conditionSet{links: []Link{{isolated, target}}, cut: true})
		judged := make(chan proxy.Conditions)
		go func() { judged <- n.judge(redialed, target) }()
		synctest.Wait() // the sockets are being listed
		if got := n.judge(old, target); got.Stall != proxy.None {
			t.Errorf("the healthy link has %+v", got)
		}
		lists <- map[socketEnds]*Machine{endsOf(redialed.String(), target.peer): isolated}
		if got := <-judged; got.Stall != proxy.Forward {
			t.Errorf("the cut link has %+v", got)
		}
	})
}

// TestDisksOfEndedRunsAreRemoved: disks of ended runs are removed, and those of running ones are
// not.
func TestDisksOfEndedRunsAreRemoved(t *testing.T) {
	parent := t.TempDir()
	ended, running, other := filepath.Join(parent, RunPrefix+"ended"), filepath.Join(parent, RunPrefix+"running"), filepath.Join(parent, "other")
	for _, dir := range []string{ended, running, other} {
		if err := os.MkdirAll(filepath.Join(dir, "disks"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	lock, err := Lock(running)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if second, err := Lock(running); err == nil {
		second.Close()
		t.Error("a folder was locked twice")
	}
	found, err := RemoveLeftovers(parent)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(strings.Join(found, " "), ended) {
		t.Errorf("found %v, want %s in it", found, ended)
	}
	for dir, want := range map[string]bool{ended: false, running: true, other: true} {
		if _, err := os.Stat(filepath.Join(dir, "disks")); (err == nil) != want {
			t.Errorf("%s still has disks: %v, want %v", dir, err == nil, want)
		}
	}
}

// TestDrainedDiskStaysEmpty: a fault that follows disk-full must not bring the ballast back.
func TestDrainedDiskStaysEmpty(t *testing.T) {
	need.Slow(t)
	need.Program(t, "mkfs.ext4")
	runtime.LockOSThread() // the thread ends with the test, and so does its mount namespace
	if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
		need.Missing(t, "a mount namespace needs root: %v", err)
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	const size = 32 << 20
	d, err := openDisk(t.TempDir(), "m1", size)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.close() }()
	if err := errors.Join(d.Fill(1<<20), run("sync", "-f", d.Root()), d.Drain(), d.Lose(), d.Unmount(), d.Mount()); err != nil {
		t.Fatal(err)
	}
	if free, err := d.Free(); err != nil || free < size/2 {
		t.Errorf("after a power cut, %d of %d bytes are free (%v), want at least half", free, size, err)
	}
}

const waitTimeout = 20 * time.Second

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(to, data, 0o755); err != nil {
		t.Fatal(err)
	}
}

func TestThreadsThatHang(t *testing.T) {
	for states, want := range map[string]bool{"D": true, "DZ": true, "DX": true, "DS": false, "RD": false, "DT": false} {
		if got := allThreadsDead([]byte(states)); got != want {
			t.Errorf("%s: none lives is %t", states, got)
		}
	}
	if own := threadStates("/proc/self"); len(own) < 2 || allThreadsDead(own) {
		t.Errorf("the threads of this process are in states %q", own)
	}
}
