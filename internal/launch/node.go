// Package launch starts and stops programs as child processes, and clusters of nodes on this
// machine. The demo, the benchmarks and the tests use it, together with the packages below it, which
// wait for such nodes and send load to them. None of them may import the product's other packages.
package launch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"tally/internal/launch/readyz"
)

// Node is a node of a cluster on 127.0.0.1. Its methods must not be called concurrently.
type Node struct {
	ID                 string
	HTTPAddr, PeerAddr string
	// RedisAddr is an unused address. To serve Redis clients there, append --redis-addr to Command.
	RedisAddr string
	DataDir   string
	Log       string // file with its output

	// Command starts the node. Append flags to it before Start.
	Command []string
	// Process is nil before the first start.
	Process *Process

	// reserved keeps other clusters from taking the ports while the node does not run. The garbage
	// collector closes it with the last node.
	reserved []net.PacketConn
}

// Nodes returns the nodes n1, n2, ... of a new cluster, without starting them. Data and logs will
// be in dir. The nodes use consecutive HTTP ports starting at httpPort; 0 selects free ports.
// command is the program that serves a node, with its first arguments.
func Nodes(dir string, count, httpPort int, command ...string) (nodes []*Node, err error) {
	// Stay below the ephemeral port range, so that outgoing connections do not take these ports
	// before the nodes start. The tests in JavaScript and bash use the ports from 20,000.
	all, reserved, err := addresses(count, httpPort, 10_000+rand.IntN(9_000))
	if err != nil {
		return nil, err
	}
	var initial []string
	for i := range count {
		n := &Node{ID: fmt.Sprint("n", i+1), HTTPAddr: all[i], RedisAddr: all[count+i], PeerAddr: all[2*count+i], reserved: reserved}
		n.DataDir, n.Log = filepath.Join(dir, n.ID), filepath.Join(dir, n.ID+".log")
		nodes = append(nodes, n)
		initial = append(initial, n.ID+"="+n.PeerAddr)
	}
	for _, n := range nodes {
		n.Command = append(command[:len(command):len(command)], "--node-id", n.ID, "--data-dir", n.DataDir,
			"--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr, "--initial-cluster", strings.Join(initial, ","))
	}
	return nodes, nil
}

// ErrPortInUse is what Nodes returns, wrapped, if another program uses a port.
var ErrPortInUse = errors.New("in use by another program")

// firstRedisPort matches the default of scripts/cluster.sh.
const firstRedisPort = 6381

// addresses returns 3*count unused loopback addresses: first for HTTP, then for Redis, then for
// peers. It searches for free ports starting at freePort. If httpPort is not 0, the HTTP ports
// start there instead, and the Redis ports start at firstRedisPort if those are free. Each port is
// held open until all are chosen, so the addresses are distinct.
//
// A port that was found is reserved by a UDP socket with the same number. So a search in another
// process skips it, although no node listens yet.
func addresses(count, httpPort, freePort int) (all []string, reserved []net.PacketConn, err error) {
	var listeners []net.Listener
	defer func() {
		for _, l := range listeners {
			err = errors.Join(err, l.Close())
		}
	}()
	listen := func(port int) error {
		l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if errors.Is(err, syscall.EADDRINUSE) {
			return fmt.Errorf("port %d of 127.0.0.1 is %w", port, ErrPortInUse)
		}
		if err == nil {
			listeners = append(listeners, l)
		}
		return err
	}
	listenAnywhere := func() error {
		for ; ; freePort++ {
			reservation, err := net.ListenPacket("udp", net.JoinHostPort("127.0.0.1", strconv.Itoa(freePort)))
			if errors.Is(err, syscall.EADDRINUSE) {
				continue
			}
			if err != nil {
				return err
			}
			reserved = append(reserved, reservation)
			if err := listen(freePort); !errors.Is(err, ErrPortInUse) {
				return err
			}
		}
	}
	for i := range 3 * count {
		var err error
		switch {
		case httpPort != 0 && i < count:
			err = listen(httpPort + i)
		case httpPort != 0 && i < 2*count && listen(firstRedisPort+i-count) == nil:
		default:
			err = listenAnywhere()
		}
		if err != nil {
			return nil, nil, err
		}
	}
	for _, l := range listeners {
		all = append(all, l.Addr().String())
	}
	return all, reserved, nil
}

// URL returns the URL for clients.
func (n *Node) URL() string { return "http://" + n.HTTPAddr }

// Start starts or restarts the node. It does not wait until the node is ready.
func (n *Node) Start() (err error) {
	n.Process, err = Start(n.Log, nil, n.Command[0], n.Command[1:]...)
	return err
}

const (
	killTimeout   = 10 * time.Second
	readyInterval = 20 * time.Millisecond // between readiness probes
)

// Kill ends the node with SIGKILL, if it runs.
func (n *Node) Kill() error {
	if n.Process == nil {
		return nil
	}
	_, err := n.Process.End(syscall.SIGKILL, killTimeout)
	return err
}

// AwaitReady waits until the node is ready for reads. It returns an error if the node exits first.
func (n *Node) AwaitReady(ctx context.Context) error {
	for {
		_, err := readyz.Ask(ctx, http.DefaultClient, n.URL(), readyz.Reads)
		if err == nil {
			return nil
		}
		select {
		case <-n.Process.Exited():
			return n.Ended()
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w; %w", n.ID, ctx.Err(), err)
		case <-time.After(readyInterval):
		}
	}
}

// Ended waits until the process of the node has ended, and describes how.
func (n *Node) Ended() error {
	<-n.Process.exited
	return fmt.Errorf("%s has ended: %v\n%s", n.ID, n.Process.exit, n.Process.exit.Output)
}
