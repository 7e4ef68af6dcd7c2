package serve

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tally/client"
	"tally/internal/access/identity"
	"tally/internal/launch"
	"tally/internal/system/certs"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

var strangers = flag.Int("strangers", 2400, "how many connections strangers open")

// processes is a cluster of three nodes, each a process of its own.
type processes struct {
	t     *testing.T
	nodes []*launch.Node
}

// startThree starts the nodes n1 to n3 with a limit of open files, and waits until all are ready.
func startThree(t *testing.T, files int, flags func(id string) []string) *processes {
	t.Helper()
	need.Slow(t)
	t.Setenv(asProcess, "1")
	nodes, err := launch.Nodes(t.TempDir(), 3, 0, "sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, files), os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.Command = append(n.Command, flags(n.ID)...)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Kill() }) // in case the test fails before it stops the nodes
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, n := range nodes {
		if err := n.AwaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
	return &processes{t, nodes}
}

// increase increases a counter through a new connection.
func (p *processes) increase(n *launch.Node) error {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := client.Post(n.URL()+"/v1/groups/room/counters/likes/increase", "", nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	return nil
}

// metric returns the value of a metric of a node, summed over its labels.
func (p *processes) metric(n *launch.Node, name string) (sum float64) {
	p.t.Helper()
	for line := range strings.Lines(get(p.t, n.URL()+"/metrics", nil)) {
		rest, ok := strings.CutPrefix(line, name)
		if !ok || rest[0] != ' ' && rest[0] != '{' {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(rest[strings.LastIndexByte(rest, ' '):]), 64)
		if err != nil {
			p.t.Fatal(err)
		}
		sum += value
	}
	return sum
}

// stop stops the nodes, all of which must still run.
func (p *processes) stop() {
	p.t.Helper()
	for _, n := range p.nodes {
		if exit, ended := n.Process.Exit(); ended {
			p.t.Errorf("%s has ended: %v\n%s", n.ID, exit, exit.Output)
		}
	}
	for _, n := range p.nodes {
		if exit, err := n.Process.End(syscall.SIGTERM, endTimeout); err != nil || exit.Code != exitOK {
			p.t.Errorf("%s: %v, %v\n%s", n.ID, exit, err, exit.Output)
		}
	}
}

// TestIdleConnectionsDoNotStopNodes: three nodes with a limit of 300 open files have 300
// idle connections to each port. They still write snapshots, which needs files, and
// answer new clients.
func TestIdleConnectionsDoNotStopNodes(t *testing.T) {
	const files, idle = 300, 300
	p := startThree(t, files, func(string) []string {
		return []string{"--snapshot-interval=100ms", "--snapshot-threshold=1"}
	})
	for _, n := range p.nodes {
		for i := range 2 * idle {
			conn, err := net.Dial("tcp", []string{n.HTTPAddr, n.PeerAddr}[i%2])
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
		}
	}
	for _, n := range p.nodes {
		before := newestSnapshot(n.DataDir)
		await.True(t, "a snapshot of "+n.ID, func() bool {
			if err := p.increase(n); err != nil {
				t.Fatalf("a new client of %s: %v", n.ID, err)
			}
			return newestSnapshot(n.DataDir) != before
		})
	}
	p.stop()
}

// newestSnapshot returns the name of the newest snapshot, or "".
func newestSnapshot(dataDir string) (newest string) {
	entries, err := os.ReadDir(filepath.Join(dataDir, "snapshots"))
	if err != nil {
		return ""
	}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), ".tmp") {
			newest = max(newest, entry.Name())
		}
	}
	return newest
}

// TestStrangersDoNotDisturbALoadedCluster: while clients change counters, the peer ports
// get thousands of connections without a certificate. There is no election, no change fails,
// and memory stays bounded.
func TestStrangersDoNotDisturbALoadedCluster(t *testing.T) {
	const atOnce, memoryMax = 50, 512 << 20
	dir := t.TempDir()
	if err := certs.Make(dir, []string{"n1", "n2", "n3"}, nil); err != nil {
		t.Fatal(err)
	}
	p := startThree(t, 1024, func(id string) []string {
		return []string{
			"--peer-tls-ca", certs.CAFile(dir), "--peer-tls-cert", certs.CertFile(dir, id), "--peer-tls-key", certs.KeyFile(dir, id),
			// A busy machine also delays heartbeats. Broken connections would still be noticed.
			"--heartbeat-timeout=10s", "--election-timeout=10s", "--leader-lease-timeout=9s", "--request-timeout=1m",
		}
	})
	leaderships := func() (sum float64) {
		for _, n := range p.nodes {
			sum += p.metric(n, "tally_cluster_leaderships_total")
		}
		return sum
	}
	before := leaderships()

	var clients, strangersRunning sync.WaitGroup
	stop := make(chan struct{})
	for _, n := range p.nodes {
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if err := p.increase(n); err != nil {
					t.Errorf("a client of %s: %v", n.ID, err)
					return
				}
			}
		})
	}
	var next atomic.Int64
	for range atOnce {
		strangersRunning.Go(func() {
			for i := next.Add(1); i <= int64(*strangers); i = next.Add(1) {
				intrude(p.nodes[i%3].PeerAddr, int(i/3))
			}
		})
	}
	strangersRunning.Wait()
	close(stop)
	clients.Wait()

	if now := leaderships(); now != before { // also if a node has restarted
		t.Errorf("there were %v elections", now-before)
	}
	for _, n := range p.nodes {
		if refused := p.metric(n, "tally_peer_handshakes_refused_total"); refused < float64(*strangers/3) {
			t.Errorf("%s refused %v connections", n.ID, refused)
		}
		if memory := p.metric(n, "process_resident_memory_bytes"); memory > memoryMax {
			t.Errorf("%s has %v bytes of memory", n.ID, memory)
		}
	}
}

// intrude connects to a peer port in one of several ways. None of them may succeed.
func intrude(addr string, way int) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return // the test counts the connections that arrived
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
	switch way % 4 {
	case 0: // nothing
		return
	case 1: // another protocol
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: n1\r\n\r\n")
	case 2: // a TLS record of the largest size, without content
		_, _ = io.WriteString(conn, "\x16\x03\x01\x40\x00\x01")
		return
	case 3: // TLS without a certificate
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		_, _ = io.WriteString(conn, "TLYp")
	}
	_, _ = io.Copy(io.Discard, conn)
}

// TestStrangersDoNotDisturbClients: the ports for clients get thousands of connections without a
// token, more at a time than they accept, and most with requests that do not end. Clients with a
// token are served, and the memory stays bounded.
func TestStrangersDoNotDisturbClients(t *testing.T) {
	const atOnce, memoryMax = 1000, 512 << 20
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("k", 64)), 0o600); err != nil {
		t.Fatal(err)
	}
	p := startThree(t, 512, func(string) []string {
		return []string{"--identity=jwt", "--jwt-secret-file", secret,
			// As above.
			"--heartbeat-timeout=10s", "--election-timeout=10s", "--leader-lease-timeout=9s", "--request-timeout=1m",
		}
	})
	key, err := identity.ReadSecret(secret)
	if err != nil {
		t.Fatal(err)
	}
	token, err := identity.Mint(key, identity.Claims{User: "ann", Role: identity.RoleService, Issued: time.Now(), Expires: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var clients sync.WaitGroup
	for _, n := range p.nodes {
		c, err := client.New([]string{n.URL()}, client.WithToken(token), client.WithoutDiscovery(), client.WithTimeout(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		clients.Go(func() {
			for want := int64(1); ctx.Err() == nil; want++ {
				if got, err := c.Counter(n.ID, "likes").Add(t.Context(), 1); err != nil || got != want {
					t.Errorf("change %d through %s: %d, %v", want, n.ID, got, err)
					return
				}
			}
		})
	}
	open := make(chan net.Conn, atOnce)
	for _, n := range p.nodes {
		// On a busy machine, connections can time out as fast as they are opened.
		await.True(t, "the port of "+n.ID+" to be full", func() bool {
			for way := range *strangers / len(p.nodes) {
				if len(open) == atOnce {
					_ = (<-open).Close()
				}
				open <- pester(t, n.HTTPAddr, way)
			}
			return p.metric(n, "tally_http_connections_evicted_total") > 0
		})
	}
	cancel()
	clients.Wait()
	for len(open) > 0 {
		_ = (<-open).Close()
	}
	for _, n := range p.nodes {
		if memory := p.metric(n, "process_resident_memory_bytes"); memory > memoryMax {
			t.Errorf("%s has %v bytes of memory", n.ID, memory)
		}
	}
	p.stop()
}

// pester begins a request to a port for clients, in one of several ways.
func pester(t *testing.T, addr string, way int) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	requests := []string{
		"",
		"\x16\x03\x01\x40\x00\x01",
		"GET / HTTP/1.1\r\nHost: h\r\nX: " + strings.Repeat("x", 60_000),
		"GET /livez HTTP/1.1\r\nHost: h\r\nContent-Length: 60000\r\n\r\n" + strings.Repeat(" ", 10_000),
		"POST /v1/batch HTTP/1.1\r\nHost: h\r\nContent-Length: 60000\r\n\r\n{",
		"POST /v1/batch HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer a.b.c\r\nContent-Length: 2\r\n\r\n{}",
	}
	_, _ = io.WriteString(conn, requests[way%len(requests)]) // the node may have closed it
	return conn
}
