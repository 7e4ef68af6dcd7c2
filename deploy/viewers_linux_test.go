package deploy

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tally/internal/launch"
	"tally/internal/launch/readyz"
	"tally/internal/testkit/audience"
	"tally/internal/testkit/need"
)

// A viewersProxy is how TestViewersBehindShippedProxies runs a proxy.
type viewersProxy struct {
	sysctl string // the kernel settings that the manual prescribes
	// settings returns the shipped file with local addresses, in which only the metrics answer 404.
	settings func(s *site) string
	// start returns the function that reloads the file.
	start func(s *site, file string) (reload func() error)
}

func viewersProxies() map[string]viewersProxy {
	const sysctl = "sysctl/tally-proxy.conf"
	return map[string]viewersProxy{
		"nginx": {sysctl, func(s *site) string {
			return s.localNginx("nginx/nginx.conf", "include /etc/nginx/modules-enabled/*.conf;", "", "worker_processes auto;", "worker_processes 1;")
		}, func(s *site, file string) func() error {
			master := s.start(nil, "nginx", "-g", "daemon off; user root; pid "+s.dir+"/nginx.pid; error_log stderr warn;", "-c", file)
			return func() error { return master.Signal(syscall.SIGHUP) }
		}},
		"haproxy": {os.DevNull, (*site).localHAProxy, func(s *site, file string) func() error {
			master := s.start(nil, "haproxy", "-W", "-db", "-n", "100", "-f", file)
			return func() error { return master.Signal(syscall.SIGUSR2) }
		}},
		"caddy": {sysctl, func(s *site) string {
			_, port, _ := net.SplitHostPort(s.address)
			return "{\n\tadmin 127.0.0.1:2019\n}\n" + s.localSettings("caddy/Caddyfile", "\nlikes.example.org {", "\nhttp://:"+port+" {")
		}, func(s *site, file string) func() error {
			env, config := []string{"HOME=" + s.dir, "XDG_DATA_HOME=" + s.dir, "XDG_CONFIG_HOME=" + s.dir}, []string{"--adapter", "caddyfile", "--config", file}
			s.start(env, "caddy", append([]string{"run"}, config...)...)
			return func() error {
				s.start(env, "caddy", append([]string{"reload"}, config...)...)
				return nil
			}
		}},
	}
}

// TestViewersBehindShippedProxies checks the law of presence through each proxy. It starts itself again
// for each, in namespaces that confine the kernel settings, the ports and the proxy's workers.
func TestViewersBehindShippedProxies(t *testing.T) {
	const proxyVariable, programVariable = "VIEWERS_TEST_PROXY", "VIEWERS_TEST_PROGRAM"
	if name := os.Getenv(proxyVariable); name != "" {
		watchThrough(t, viewersProxies()[name], os.Getenv(programVariable))
		return
	}
	for _, name := range []string{"unshare", "ip", "sysctl"} {
		need.Program(t, name)
	}
	if os.Geteuid() != 0 {
		need.Missing(t, "only root can create a network namespace")
	}
	program, test := need.Tally(t), t.Name()
	var running sync.WaitGroup // t.Parallel would run only one for each CPU, although they mostly wait
	for name, proxy := range viewersProxies() {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				need.Program(t, name)
				child := exec.CommandContext(t.Context(), "unshare", "--net", "--pid", "--kill-child", "--mount-proc",
					"sh", "-ec", `ip link set lo up; sysctl -qp "$0"; exec "$@"`, proxy.sysctl,
					os.Args[0], "-test.run=^"+test+"$", "-test.timeout="+timeout.String())
				child.Env = append(os.Environ(), proxyVariable+"="+name, programVariable+"="+program)
				if output, err := child.CombinedOutput(); err != nil {
					t.Errorf("%v\n%s", err, output)
				}
			})
		})
	}
	running.Wait()
}

func watchThrough(t *testing.T, proxy viewersProxy, program string) {
	s := &site{t: t, ctx: t.Context(), dir: t.TempDir()}
	nodes, err := launch.Nodes(s.dir, 3, 0, program, "serve", "--insecure")
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Kill() })
	}
	for _, n := range nodes {
		if err := readyz.Wait(s.ctx, http.DefaultClient, n.URL(), readyz.Writes, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	s.node, s.others, s.address = nodes[0], nodes[1:], nodes[0].RedisAddr // reserved, and unused
	s.url = "http://" + s.address
	settings := proxy.settings(s)
	reload := proxy.start(s, s.write("settings", settings))
	s.awaitProxy()

	seed, _ := strconv.ParseUint(os.Getenv("TEST_SEED"), 10, 64) // 0 unless a check has drawn one
	audience.Room{
		Group: "room", Seed: seed, Steps: 30, Slack: 2 * time.Second,
		Doors: []audience.Door{doorTo(s.address)}, Reader: doorTo(s.node.HTTPAddr),
		Unplug: func(conn net.Conn) { dropPackets(t, conn) },
		ReloadProxy: func() {
			s.write("settings", strings.Replace(settings, " 404", " 410", 1))
			if err := reload(); err != nil {
				t.Fatal(err)
			}
			s.awaitStatus("/metrics", http.StatusGone)
		},
	}.Play(t)
}

func doorTo(address string) audience.Door {
	dialer := net.Dialer{KeepAlive: -1} // a viewer without a network sends nothing
	return func() (net.Conn, error) { return dialer.Dial("tcp", address) }
}

// dropPackets makes the kernel discard what arrives for a connection, without acknowledging it.
func dropPackets(t *testing.T, conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	keepNothing := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	if failure := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &keepNothing)
	}); failure != nil || err != nil {
		t.Fatal(failure, err)
	}
}

// awaitStatus waits until a new connection to the proxy gets a status.
func (s *site) awaitStatus(target string, status int) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if response, err := client.Get(s.url + target); err == nil {
			if _ = response.Body.Close(); response.StatusCode == status {
				return
			}
		}
	}
	s.t.Fatalf("%s has not answered %d\n%.2000s", target, status, read(s.t, filepath.Join(s.dir, "proxy.log")))
}
