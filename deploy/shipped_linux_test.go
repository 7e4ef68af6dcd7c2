package deploy

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"tally/internal/access/identity"
	"tally/internal/launch"
	"tally/internal/launch/readyz"
	"tally/internal/testkit/need"
)

// site is one node with guests, behind a proxy with the shipped settings.
type site struct {
	t    *testing.T
	ctx  context.Context
	dir  string
	node *launch.Node
	// others, if there are any, are the second and third node in the settings.
	others []*launch.Node
	// address is the proxy's, and url is where visitors reach it.
	address, url string
	tls          *tls.Config
}

// shippedProxies returns the functions that start the proxies, by the names of their programs.
func shippedProxies() map[string]func(*site) {
	return map[string]func(*site){"nginx": (*site).startNginx, "haproxy": (*site).startHAProxy, "caddy": (*site).startCaddy}
}

// TestShippedProxies checks what visitors need of each proxy. jepsen-lite tests nginx and HAProxy
// under faults.
func TestShippedProxies(t *testing.T) {
	need.Slow(t)
	program := need.Tally(t)
	for name, start := range shippedProxies() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			need.Program(t, name)
			s := newSite(t, program)
			start(s)
			s.awaitProxy()
			s.checkAddresses()
			s.checkNames()
			s.checkStream()
			s.checkSocket()
			s.checkScript()
			s.checkLength()
			s.checkLargeToken()
			s.checkMetricsArePrivate()
		})
	}
}

func newSite(t *testing.T, program string) *site {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	s := &site{t: t, ctx: ctx, dir: t.TempDir()}
	secret := s.write("secret", strings.Repeat("s", identity.SecretBytesMin))
	rules := s.write("rules", `[{who: anyone, groups: ["post:*"], may: [read, watch]}]`)
	nodes, err := launch.Nodes(s.dir, 1, 0, program, "serve", "--identity=jwt", "--jwt-secret-file="+secret, "--guest-secret-file="+secret,
		"--user-rules-file="+rules, "--address-guests-max=1", "--cors-origin=https://blog.example",
		"--tls-terminated", "--advertise-http-url=https://localhost", "--trusted-proxy=127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	s.node = nodes[0]
	s.address = s.node.RedisAddr // reserved, and unused
	s.url = "http://" + s.address
	if err := s.node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.node.Kill() })
	if err := s.node.AwaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	if err := readyz.Wait(ctx, http.DefaultClient, s.node.URL(), readyz.Writes, time.Minute); err != nil {
		t.Fatal(err)
	}
	return s
}

// siteWithoutNode returns a site whose node only has addresses.
func siteWithoutNode(t *testing.T) *site {
	s := &site{t: t, ctx: t.Context(), dir: t.TempDir()}
	nodes, err := launch.Nodes(s.dir, 1, 0, "unused")
	if err != nil {
		t.Fatal(err)
	}
	s.node, s.address = nodes[0], nodes[0].RedisAddr
	s.url = "http://" + s.address
	return s
}

func (s *site) awaitProxy() {
	if err := readyz.Wait(s.ctx, s.visitor("127.0.0.1"), s.url, readyz.Reads, time.Minute); err != nil {
		s.t.Fatalf("%v\n%.2000s", err, read(s.t, filepath.Join(s.dir, "proxy.log")))
	}
}

func (s *site) write(name, text string) string {
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s *site) start(env []string, program string, args ...string) *launch.Process {
	proxy, err := launch.Start(filepath.Join(s.dir, "proxy.log"), env, program, args...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _, _ = proxy.End(syscall.SIGKILL, timeout) })
	return proxy
}

// localSettings returns a file of settings in which all nodes are the site's.
func (s *site) localSettings(file string, replacements ...string) string {
	text := read(s.t, file)
	for i, n := range s.others {
		text = strings.ReplaceAll(text, fmt.Sprintf("10.0.0.%d:8101", i+2), n.HTTPAddr)
	}
	text = regexp.MustCompile(`(10\.0\.0\.\d|127\.0\.0\.1):8101`).ReplaceAllString(text, s.node.HTTPAddr)
	for pair := range slices.Chunk(replacements, 2) {
		if !strings.Contains(text, pair[0]) {
			s.t.Fatalf("%s lacks %q", file, pair[0])
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	return text
}

func (s *site) startNginx() { s.startNginxWith() }

func (s *site) startNginxWith(replacements ...string) {
	s.startNginxFrom("nginx/nginx.conf", replacements...)
}

// nginxProcess returns the settings with which nginx runs as one process of a test. nginx deletes its
// pid file when it exits, so that file must not be the null device.
func (s *site) nginxProcess() string {
	return "daemon off; master_process off; pid " + s.dir + "/nginx.pid; error_log stderr warn;"
}

// startNginxFrom starts an nginx without modules, as distributions install it.
func (s *site) startNginxFrom(file string, replacements ...string) {
	text := s.localNginx(file, append(replacements, "include /etc/nginx/modules-enabled/*.conf;", "")...)
	s.start(nil, "nginx", "-g", s.nginxProcess(), "-c", s.write("nginx.conf", text))
}

// localNginx is localSettings with the site's own port and directory.
func (s *site) localNginx(file string, replacements ...string) string {
	return s.localSettings(file, append(replacements,
		"listen 80;", "listen "+s.address+";", "/var/cache", s.dir, "\nhttp {", "\nhttp { "+nginxPaths(s.dir))...)
}

func (s *site) startHAProxy() {
	s.start(nil, "haproxy", "-db", "-n", "100", "-f", s.write("haproxy.cfg", s.localHAProxy()))
}

// localHAProxy is localSettings with the site's own port, and without the port for Redis clients.
func (s *site) localHAProxy() string {
	text := s.localSettings("haproxy/haproxy.cfg", "bind :80", "bind "+s.address,
		"timeout check 3s", "timeout check 1m") // a busy machine is slow to answer
	text, _, _ = strings.Cut(text, "# For Redis")
	return text
}

// startCaddy starts a Caddy that listens on one port of loopback, and takes its certificate from a CA
// of its own. It installs that CA nowhere.
func (s *site) startCaddy() {
	const options = `{
		admin off
		local_certs
		skip_install_trust
		auto_https disable_redirects
		default_bind 127.0.0.1
		servers {
			protocols h1 h2
		}
	}
	`
	_, port, _ := net.SplitHostPort(s.address)
	s.url = "https://localhost:" + port
	text := options + s.localSettings("caddy/Caddyfile", "\nlikes.example.org {", "\n"+s.url+" {")
	s.start([]string{"HOME=" + s.dir, "XDG_DATA_HOME=" + s.dir, "XDG_CONFIG_HOME=" + s.dir}, "caddy", "run", "--config", s.write("Caddyfile", text))

	// Caddy writes the CA before it listens.
	s.tls = &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error {
		root, err := os.ReadFile(filepath.Join(s.dir, "caddy/pki/authorities/local/root.crt"))
		if err != nil {
			return err
		}
		trusted := x509.VerifyOptions{DNSName: "localhost", Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
		trusted.Roots.AppendCertsFromPEM(root)
		for _, c := range state.PeerCertificates[1:] {
			trusted.Intermediates.AddCert(c)
		}
		_, err = state.PeerCertificates[0].Verify(trusted)
		return err
	}}
}

// visitor returns a client with the given address.
func (s *site) visitor(address string) *http.Client {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
	transport := &http.Transport{TLSClientConfig: s.tls.Clone(), ForceAttemptHTTP2: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", s.address)
	}}
	s.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// open sends a request without a body. headers are names and values in turn.
func (s *site) open(client *http.Client, method, target string, headers ...string) *http.Response {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.ctx, method, s.url+target, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	reply, err := client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = reply.Body.Close() })
	return reply
}

// want checks the status of a reply, and that its body has a text.
func (s *site) want(reply *http.Response, status int, text string) {
	s.t.Helper()
	body, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != status || !strings.Contains(string(body), text) {
		s.t.Errorf("%s: got %d %.200s (%v), want %d and %q", reply.Request.URL, reply.StatusCode, body, err, status, text)
	}
}

// increase increases a counter as a service. The key is a part of a path.
func (s *site) increase(group, key string) *http.Response {
	s.t.Helper()
	return s.openAsService("POST", "/v1/groups/"+group+"/counters/"+key+"/increase")
}

func (s *site) openAsService(method, target string) *http.Response {
	s.t.Helper()
	secret, err := identity.ReadSecret(filepath.Join(s.dir, "secret"))
	if err != nil {
		s.t.Fatal(err)
	}
	token, err := identity.Mint(secret, identity.Claims{User: "backend", Role: identity.RoleService, Issued: time.Now(), Expires: time.Now().Add(time.Hour)})
	if err != nil {
		s.t.Fatal(err)
	}
	return s.open(s.visitor("127.0.0.1"), method, target, "Authorization", "Bearer "+token)
}

// checkAddresses: each visitor has limits of its own, and cannot choose its address.
func (s *site) checkAddresses() {
	ann, bob := s.visitor("127.0.0.3"), s.visitor("127.0.0.4")
	s.want(s.open(ann, "POST", "/v1/guests"), http.StatusOK, "guest:")
	s.want(s.open(ann, "POST", "/v1/guests", "X-Forwarded-For", "203.0.113.1"), http.StatusTooManyRequests, "rate_limited")
	s.want(s.open(bob, "POST", "/v1/guests"), http.StatusOK, "guest:")
}

func (s *site) checkNames() {
	s.want(s.increase("post:names", "%2Fa%2F..%2F%2Fb%252F"), http.StatusOK, `"/a/..//b%2F":1`)
}

func (s *site) checkStream() {
	stream := bufio.NewScanner(s.open(s.visitor("127.0.0.3"), "GET", "/v1/groups/post:stream/counters", "Accept", "text/event-stream").Body)
	for _, want := range []string{`"counters":{}`, `"likes":1`, `"likes":2`} {
		for !strings.Contains(stream.Text(), want) {
			if !stream.Scan() {
				s.t.Fatalf("the stream has ended before %s: %v", want, stream.Err())
			}
		}
		s.want(s.increase("post:stream", "likes"), http.StatusOK, "")
	}
}

func (s *site) checkSocket() {
	socket, _, err := websocket.Dial(s.ctx, s.url+"/v1/socket", &websocket.DialOptions{
		HTTPClient: s.visitor("127.0.0.3"), HTTPHeader: http.Header{"Origin": {s.url}},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = socket.CloseNow() }()
	for _, message := range []string{`{"type":"auth"}`, `{"type":"query","id":1,"body":{"reads":[{"group":"post:socket"}]}}`} {
		if err := socket.Write(s.ctx, websocket.MessageText, []byte(message)); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, want := range []string{`"counters":{}`, `"likes":1`, `"likes":2`} {
		for message := []byte(nil); !strings.Contains(string(message), want); {
			if _, message, err = socket.Read(s.ctx); err != nil {
				s.t.Fatalf("the socket has ended before %s: %v", want, err)
			}
		}
		s.want(s.increase("post:socket", "likes"), http.StatusOK, "")
	}
}

// checkScript: a page of another origin can load the elements as a module, compressed.
func (s *site) checkScript() {
	reply := s.open(s.visitor("127.0.0.3"), "GET", "/tally.js", "Origin", "https://blog.example")
	if h := reply.Header; !reply.Uncompressed || !strings.Contains(h.Get("Content-Type"), "javascript") || h.Get("Access-Control-Allow-Origin") == "" {
		s.t.Errorf("the script was compressed: %t, and has the headers %v", reply.Uncompressed, h)
	}
	s.want(reply, http.StatusOK, "tally-like")
}

// checkLength: a client learns the size of a large response, even if the proxy compresses it.
func (s *site) checkLength() {
	long := strings.Repeat("x", 100)
	for i := range 80 {
		s.want(s.increase("post:"+long+strconv.Itoa(i), long), http.StatusOK, "")
	}
	reply := s.openAsService("GET", "/v1/groups?counters=true")
	body, err := io.ReadAll(reply.Body)
	if length := reply.Header.Get("X-Tally-Length"); err != nil || length != strconv.Itoa(len(body)) {
		s.t.Errorf("a response of %d bytes names the length %q: %v", len(body), length, err)
	}
}

// checkLargeToken: it is the node that refuses a token of the greatest size.
func (s *site) checkLargeToken() {
	token := strings.Repeat("x", identity.ProviderTokenBytesMax)
	s.want(s.open(s.visitor("127.0.0.3"), "GET", "/v1/groups/post:1/counters", "Authorization", "Bearer "+token), http.StatusUnauthorized, "unauthenticated")
}

func (s *site) checkMetricsArePrivate() {
	if page := get(s.ctx, s.t, http.DefaultClient, s.node.URL()+"/metrics"); !strings.Contains(page, "tally_") {
		s.t.Errorf("the node has no metrics: %s", page)
	}
	for _, path := range []string{"/metrics", "/metrics?a", "/metrics/", "//metrics", "/%6Detrics", "/v1/../metrics", "/tally/metrics", "/tally/metrics?a", "/tally/%6Detrics"} {
		s.want(s.open(s.visitor("127.0.0.3"), "GET", path), http.StatusNotFound, "")
	}
}

// TestNginxServesFilesWithTheirTypes: browsers refuse a module or a style sheet of another type.
func TestNginxServesFilesWithTheirTypes(t *testing.T) {
	need.Program(t, "nginx")
	s := siteWithoutNode(t)
	s.write("readyz", "ok")
	s.startNginxWith("proxy_pass http://tally;", fmt.Sprintf("root %s;", s.dir))
	s.awaitProxy()
	for file, want := range map[string]string{"index.html": "text/html", "a.css": "text/css", "a.js": "/javascript", "tally.mjs": "/javascript"} {
		s.write(file, "")
		if got := s.open(s.visitor("127.0.0.1"), "GET", "/"+file).Header.Get("Content-Type"); !strings.HasSuffix(got, want) {
			t.Errorf("%s has the type %q, want %s", file, got, want)
		}
	}
}
