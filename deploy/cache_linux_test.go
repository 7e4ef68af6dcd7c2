package deploy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/access/identity"
	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// TestNginxSharesOnlyPublicReplies runs the shipped settings. Visitors from two origins and two
// signed-in users read one URL, at which each user also sees a counter of its own.
func TestNginxSharesOnlyPublicReplies(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	node, proxy, bearer := cachingProxy(ctx, t)
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}
	defer web.CloseIdleConnections()
	send := func(method, url string, headers ...string) (string, http.Header) {
		r, _ := http.NewRequestWithContext(ctx, method, url, nil)
		for pair := range slices.Chunk(headers, 2) {
			r.Header.Set(pair[0], pair[1])
		}
		reply, err := web.Do(r)
		if err != nil {
			return err.Error(), nil
		}
		defer reply.Body.Close()
		body, _ := io.ReadAll(reply.Body) // the caller checks it
		return fmt.Sprint(reply.StatusCode, " ", string(body)), reply.Header
	}
	counters := proxy + "/tally/v1/groups/post:ann/counters"
	increase := func(key string) {
		if got, _ := send("POST", counters+"/"+key+"/increase", "Authorization", bearer("backend", identity.RoleService)); !strings.HasPrefix(got, "200 ") {
			t.Fatal(got)
		}
	}
	increase("likes")
	increase("private")
	url := counters + "?consistency=stale"

	deleted := proxy + "/v1/groups/post:deleted/counters/likes"
	for _, step := range [][]string{
		{"POST", "/increase", "Authorization", bearer("backend", identity.RoleService)},
		{"GET", "?consistency=stale"},
		{"DELETE", "", "Authorization", bearer("backend", identity.RoleService)},
	} {
		if got, _ := send(step[0], deleted+step[1], step[2:]...); !strings.HasPrefix(got, "200 ") {
			t.Fatal(got)
		}
	}

	const readers, reads, signedInReads, period = 10, 10_000, 200, 5 * time.Second
	var running sync.WaitGroup
	read := func(times int, origin, want string, headers ...string) {
		running.Go(func() {
			pace := time.NewTicker(period / time.Duration(times))
			defer pace.Stop()
			for range times {
				<-pace.C
				got, header := send("GET", url, append(headers, "Origin", origin)...)
				if !strings.Contains(got, want) || header.Get("Access-Control-Allow-Origin") != origin {
					t.Errorf("%s with %v: got %s, %v", origin, headers, got, header)
					return
				}
			}
		})
	}
	started := time.Now()
	for i := range readers {
		read(reads/readers, fmt.Sprint("http://localhost:", 3000+i%2), `"counters":{"likes":1}`)
	}
	read(signedInReads/2, "http://localhost:3000", `"counters":{"likes":1,"private":1}`, "Authorization", bearer("ann", identity.RoleUser))
	read(signedInReads/2, "http://localhost:3000", `"counters":{"likes":1}`, "Authorization", bearer("bob", identity.RoleUser))
	running.Wait()
	elapsed := time.Since(started)

	// A slow machine takes longer than the period, and the cache then rightly asks more often.
	reached := -signedInReads
	metrics, _ := send("GET", node+"/metrics")
	for _, match := range regexp.MustCompile(`(?m)^tally_http_requests_total\{.*route="readCounters".*\} (\d+)$`).FindAllStringSubmatch(metrics, -1) {
		count, _ := strconv.Atoi(match[1])
		reached += count
	}
	t.Logf("%d of %d reads in %v reached the node", reached, reads, elapsed)
	if reached < 2 || float64(reached) >= 20*elapsed.Seconds()/period.Seconds() {
		t.Error("want fewer than 20 in five seconds, and all signed-in reads")
	}

	if got, _ := send("GET", url, "Origin", "http://localhost:3000", "Authorization", "Bearer expired"); !strings.HasPrefix(got, "401 ") {
		t.Errorf("with a bad token: %s", got)
	}
	if got, header := send("GET", url, "Origin", "https://other.example"); !strings.HasPrefix(got, "200 ") || header["Access-Control-Allow-Origin"] != nil {
		t.Errorf("from another origin: %s, %v", got, header)
	}
	increase("likes")
	await.True(t, "the cache has the new value", func() bool {
		got, _ := send("GET", url, "Origin", "http://localhost:3000")
		return strings.Contains(got, `"counters":{"likes":2}`)
	})

	// An error does not replace a cached reply, which readers get while another one is fetched.
	await.True(t, "no reader gets the deleted counter", func() bool {
		var found atomic.Bool
		for range readers {
			running.Go(func() {
				for range 10 {
					if got, _ := send("GET", deleted+"?consistency=stale"); !strings.HasPrefix(got, "404 ") {
						found.Store(true)
					}
				}
			})
		}
		running.Wait()
		return !found.Load()
	})

	// The limit of one guest is that of the client's address, whatever the client claims.
	for i, via := range []string{node, proxy} {
		if got, _ := send("POST", via+"/v1/guests", "X-Forwarded-For", "203.0.113.1"); !strings.HasPrefix(got, []string{"200 ", "429 "}[i]) {
			t.Errorf("a guest from %s: %s", via, got)
		}
	}
}

// cachingProxy starts a node behind nginx/nginx.conf. It returns the URLs of both, and a function
// that makes an Authorization header.
func cachingProxy(ctx context.Context, t *testing.T) (node, proxy string, bearer func(string, identity.Role) string) {
	need.Program(t, "nginx")
	dir := t.TempDir()
	file := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	secret := file("secret", strings.Repeat("s", identity.SecretBytesMin))
	rules := file("rules", `[{who: anyone, groups: ["post:*"], keys: [likes], may: [read]}, {groups: ["post:{sub}"], may: [read]}]`)
	nodes, err := launch.Nodes(dir, 1, 0, need.Tally(t), "serve", "--identity=jwt", "--jwt-secret-file="+secret, "--guest-secret-file="+secret,
		"--user-rules-file="+rules, "--cors-origin=http://localhost:*", "--user-reads-max=0", "--address-guests-max=1", "--trusted-proxy=127.0.0.2")
	if err != nil {
		t.Fatal(err)
	}
	n := nodes[0]
	address := n.RedisAddr // reserved, and unused
	settings := read(t, "nginx/nginx.conf")
	settings = settings[strings.Index(settings, "\nhttp {"):strings.Index(settings, "\n# For Redis")]
	settings = regexp.MustCompile(`10\.0\.0\.\d:8101`).ReplaceAllString(settings, n.HTTPAddr)
	settings = strings.NewReplacer("listen 80", "listen "+address, "/var/cache", dir, "\nhttp {", "\nhttp { proxy_bind 127.0.0.2;"+nginxPaths(dir)).Replace(settings)
	proxy = "http://" + address
	startBehindNginx(ctx, t, n, file("nginx.conf", "daemon off; master_process off; pid "+dir+"/nginx.pid; events {}"+settings), proxy)

	key, err := identity.ReadSecret(secret)
	if err != nil {
		t.Fatal(err)
	}
	return n.URL(), proxy, func(user string, role identity.Role) string {
		token, err := identity.Mint(key, identity.Claims{User: user, Role: role, Issued: time.Now(), Expires: time.Now().Add(time.Hour)})
		if err != nil {
			t.Fatal(err)
		}
		return "Bearer " + token
	}
}
