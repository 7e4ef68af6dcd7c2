package server_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/encoding/hint"
	"tally/internal/replication/storage"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/pipenet"
	"tally/server"
)

// loadingNode is a node whose storage opens only when the test says so.
type loadingNode struct {
	t      *testing.T
	client *pipenet.Host
	loaded chan error // the test sends the result of loading
	opened chan error // the result of server.Open
}

func waitWhileLoading(c *server.Config) { c.RefuseWhileLoading = false }

func keepDefaults(*server.Config) {}

func startLoading(t *testing.T, configure func(*server.Config)) *loadingNode {
	network := pipenet.New()
	l := &loadingNode{t: t, client: network.Host("client"), loaded: make(chan error), opened: make(chan error, 1)}
	config := server.Default()
	config.NodeID, config.HTTPAddr, config.PeerAddr, config.RedisAddr = "n1", "n1:8101", "n1:9101", "n1:6381"
	config.Network, config.CORSOrigins = network.Host("n1"), []string{"https://page.example"}
	config.DataDir, config.Insecure = "n1", true
	config.Fatal = func(err error) { t.Error(err) }
	config.OpenStorage = func(c storage.Config) (*storage.Store, error) {
		if err := <-l.loaded; err != nil {
			return nil, err
		}
		return storage.Assemble(memdisk.New().Open(), c)
	}
	configure(&config)
	go func() {
		n, err := server.Open(config)
		if err == nil {
			t.Cleanup(func() { _ = n.Close(context.Background()) })
		}
		l.opened <- err
	}()
	synctest.Wait()
	return l
}

// ask sends a request on a new connection, and returns the whole response as text, or "" if the
// connection ends without one. headers are lines.
func (l *loadingNode) ask(request string, headers ...string) string {
	l.t.Helper()
	conn, err := l.client.Dial(l.t.Context(), "n1:8101")
	if err != nil {
		l.t.Fatal(err)
	}
	defer conn.Close()
	lines := append([]string{request + " HTTP/1.1", "Host: n1"}, headers...)
	if _, err := io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\n\r\n"); err != nil {
		l.t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	var text strings.Builder
	if err := response.Write(&text); err != nil {
		l.t.Fatal(err)
	}
	return text.String()
}

func (l *loadingNode) want(response string, parts ...string) {
	l.t.Helper()
	for _, part := range parts {
		if !strings.Contains(response, part) {
			l.t.Errorf("the response lacks %q:\n%s", part, response)
		}
	}
}

func (l *loadingNode) wantRefused(addrs ...string) {
	l.t.Helper()
	for _, addr := range addrs {
		if _, err := l.client.Dial(l.t.Context(), addr); !errors.Is(err, syscall.ECONNREFUSED) {
			l.t.Errorf("a connection to %s got %v, want a refusal", addr, err)
		}
	}
}

func (l *loadingNode) finish() {
	l.t.Helper()
	l.loaded <- nil
	if err := <-l.opened; err != nil {
		l.t.Fatal(err)
	}
}

const increase = "POST /v1/groups/g/counters/n/increase"

func TestLoadingNodeRefusesCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := startLoading(t, keepDefaults), time.Now()
		l.want(l.ask("GET /livez"), " 200 OK", "\nok\n")
		for _, probe := range []string{"GET /readyz", "GET /readyz/writes?verbose", "OPTIONS /readyz"} {
			l.want(l.ask(probe), " 503 ", "[-]started ", "not ready")
		}
		l.want(l.ask(increase), " 503 ", `"code":"no_leader"`, `"definite":true`, "Retry-After: 1", "Connection: close")
		l.want(l.ask("GET /v1/groups/g/counters", "X-Tally-Proxy-Retries: true"), " 502 ", `"code":"no_leader"`)
		l.want(l.ask("POST /v4/group_open_http_svc/update_group_counter"), " 200 OK", `"ActionStatus":"FAIL"`, `"ErrorCode":10002`)

		const origin, allowed = "Origin: https://page.example", "Access-Control-Allow-Origin: https://page.example"
		l.want(l.ask("OPTIONS /v1/batch", origin, "Access-Control-Request-Method: POST"), " 204 ", allowed, "Idempotency-Key")
		l.want(l.ask(increase, origin), " 503 ", allowed)
		if response := l.ask(increase, "Origin: https://other.example"); strings.Contains(response, "Access-Control-Allow") {
			t.Errorf("another origin got %s", response)
		}
		if response := l.ask("GET /v1/groups/g/counters", "Accept: text/event-stream"); response != "" {
			t.Errorf("an EventSource would give up after %s", response)
		}
		l.wantRefused("n1:6381", "n1:9101")
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("the requests waited for %v, want only the first second of the start", waited)
		}

		l.finish()
		l.want(l.ask(increase), " 200 OK", `"n":1`)
		redis, err := l.client.Dial(t.Context(), "n1:6381")
		if err != nil {
			t.Fatal(err)
		}
		_ = redis.Close()
	})
}

func TestQuickStartRefusesNoRequest(t *testing.T) {
	wantRequestsToWait(t, keepDefaults, 900*time.Millisecond)
}

func TestSlowStartCanLetRequestsWait(t *testing.T) {
	wantRequestsToWait(t, waitWhileLoading, 5*time.Minute)
}

// wantRequestsToWait acts like a script that takes an open port or /livez to mean that a node serves.
func wantRequestsToWait(t *testing.T, configure func(*server.Config), loadTime time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		l, began := startLoading(t, configure), time.Now()
		time.AfterFunc(loadTime, func() { l.loaded <- nil })
		redis, err := l.client.Dial(t.Context(), "n1:6381")
		if err != nil {
			t.Fatal(err)
		}
		defer redis.Close()
		l.want(l.ask("GET /livez"), " 200 OK")
		if waited := time.Since(began); waited < loadTime {
			t.Errorf("/livez answered after %v, before the data was loaded", waited)
		}
		l.want(l.ask(increase), " 200 OK", `"n":1`)
		if _, err := io.WriteString(redis, "PING\r\n"); err != nil {
			t.Fatal(err)
		}
		reply, _ := bufio.NewReader(redis).ReadString('\n')
		l.want(reply, "+PONG")
		if err := <-l.opened; err != nil {
			t.Error(err)
		}
	})
}

func TestFailedStartClosesThePorts(t *testing.T) {
	for _, configure := range []func(*server.Config){keepDefaults, waitWhileLoading} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoading(t, configure)
			l.loaded <- storage.ErrDamaged
			dir, _ := filepath.Abs("n1") // a failure shows below
			want := fmt.Sprintf(`%v; to recover this node, run "tally recover --replace --data-dir %s"`, storage.ErrDamaged, hint.ShellWord(dir))
			if err := <-l.opened; err == nil || err.Error() != want {
				t.Errorf("got %v, want only the error of the storage, with advice: %s", err, want)
			}
			l.wantRefused("n1:8101", "n1:6381", "n1:9101")
		})
	}
}
