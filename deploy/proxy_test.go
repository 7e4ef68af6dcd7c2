package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/launch/readyz"
	"tally/internal/testkit/need"
)

// The manual replaces the line "bind" of haproxy.cfg, which has the option that ends a lost viewer's stream.
func TestBindLineForTLSKeepsTheShippedOptions(t *testing.T) {
	shipped := regexp.MustCompile(`bind :80( .+)`).FindStringSubmatch(read(t, "haproxy/haproxy.cfg"))[1]
	line := regexp.MustCompile(`(?m)^bind .*`).FindString(read(t, "../docs/operating/production.md"))
	if !strings.Contains(line, shipped) {
		t.Errorf("%q lacks %q", line, shipped)
	}
}

// TestGoClientBehindAProxyThatDecodesPaths: to this nginx, each of the names is "x". The settings that
// Tally ships are tested in sdk/js/test/live/proxy.test.js, because they need a browser.
func TestGoClientBehindAProxyThatDecodesPaths(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c, err := client.New([]string{decodingProxy(ctx, t)}, client.WithoutDiscovery(), client.WithTimeout(timeout))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(c.Contribute(ctx, "x", "x", map[string]int64{"x": 1}))
	must(nil, c.DeclareRanking(ctx, counter.Ranking{Name: "x", Prefix: "x", Key: "x"}))

	for _, name := range []string{"/x", "y/../x", "./x"} {
		must(c.Set(ctx, name, map[string]int64{name: 5}, client.IfAbsent()))
		must(c.Contribute(ctx, name, name, map[string]int64{name: 2}))
		if page, err := c.Contributors(ctx, name, name, counter.RankQuery{}); err != nil || len(page.Entries) != 1 || page.Entries[0].ID != name {
			t.Errorf("the contributors of %s: %+v, %v", name, page, err)
		}
		must(nil, c.DeclareRanking(ctx, counter.Ranking{Name: name, Prefix: name, Key: name}))
		if page, err := c.Ranking(ctx, name, counter.RankQuery{}); err != nil || page.Sum.Int64() != 7 {
			t.Errorf("the ranking %s: %+v, %v", name, page, err)
		}
		for event, err := range c.Watch(ctx, name) {
			if err != nil || event.Group != name {
				t.Errorf("the watch of %s has an event of %q: %v", name, event.Group, err)
			}
			break
		}
		must(nil, c.DeleteRanking(ctx, name))
		if withdrawn, err := c.WithdrawAll(ctx, name); withdrawn != 1 || err != nil {
			t.Errorf("%d contributions of %s were withdrawn: %v", withdrawn, name, err)
		}
		must(c.DeleteAll(ctx, name))
	}

	if reading, err := c.Get(ctx, "x"); err != nil || len(reading.Counters) != 1 || reading.Counters[0] != (counter.Counter{Key: "x", Value: 1}) {
		t.Errorf("the group x: %+v, %v", reading, err)
	}
	if list, err := c.Rankings(ctx); err != nil || len(list) != 1 || list[0].Prefix != "x" {
		t.Errorf("the rankings: %+v, %v", list, err)
	}
}

// decodingProxy starts a node behind an nginx that decodes paths, and returns the URL for clients.
func decodingProxy(ctx context.Context, t *testing.T) string {
	need.Program(t, "nginx")
	dir := t.TempDir()
	nodes, err := launch.Nodes(dir, 1, 0, need.Tally(t), "serve", "--insecure")
	if err != nil {
		t.Fatal(err)
	}
	n, settings := nodes[0], filepath.Join(dir, "nginx.conf")
	address := n.RedisAddr // reserved, and unused
	text := fmt.Sprintf(`daemon off; master_process off; pid %s/nginx.pid; events {}
		http {
			%s
			server { listen %s; location /tally/ { proxy_pass %s/; proxy_buffering off; } }
		}`, dir, nginxPaths(dir), address, n.URL())
	if err := os.WriteFile(settings, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	url := "http://" + address + "/tally"
	startBehindNginx(ctx, t, n, settings, url)
	return url
}

// nginxPaths returns the settings with which nginx writes only to dir.
func nginxPaths(dir string) string {
	return fmt.Sprintf("access_log off; client_body_temp_path %[1]s; proxy_temp_path %[1]s; fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;", dir)
}

// startBehindNginx starts the node, and nginx with a file of settings. It waits until url is ready.
func startBehindNginx(ctx context.Context, t *testing.T, n *launch.Node, settings, url string) {
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Kill() })
	proxy, err := launch.Start(settings+".log", nil, "nginx", "-c", settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = proxy.End(syscall.SIGKILL, timeout) })
	if err := readyz.Wait(ctx, http.DefaultClient, url, readyz.Writes, timeout); err != nil {
		exit, _ := proxy.Exit()
		t.Fatal(err, exit.Output)
	}
}
