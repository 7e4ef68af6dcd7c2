package httpapi_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/overload/connlimit"
	"tally/internal/testkit/need"
	"tally/server"
)

// A claimant is one connection of a caller with a name and an address of its own.
type claimant struct {
	net.Conn
	token, address string
}

// start sends the header of a request.
func (c claimant) start(method, target string, bodyBytes int) {
	authorization := ""
	if c.token != "" {
		authorization = "Authorization: Bearer " + c.token + "\r\n"
	}
	// If the node has closed the connection, the response is missing.
	_, _ = fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: h\r\n%sFrom: %s\r\nAccept: text/event-stream\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n",
		method, target, authorization, c.address, bodyBytes)
}

func (c claimant) opensStream(target string) bool {
	c.start("GET", target, 0)
	status, _ := bufio.NewReader(c).ReadString('\n')
	return strings.Contains(status, " 200 ")
}

func (c claimant) watches() bool { return c.opensStream("/v1/groups/live:1/watch") }

func (c claimant) subscribes() bool {
	if _, _, err := (ws.Dialer{}).Upgrade(c, &url.URL{Scheme: "ws", Host: "h", Path: "/v1/socket"}); err != nil {
		return false
	}
	auth := `{"type":"auth"}`
	if c.token != "" {
		auth = fmt.Sprintf(`{"type":"auth","token":%q}`, c.token)
	}
	var answer []byte
	for _, message := range []string{auth, `{"type":"query","id":1,"body":{"reads":[{"group":"live:1"}]}}`} {
		_ = wsutil.WriteClientText(c, []byte(message))
		answer, _ = wsutil.ReadServerText(c)
	}
	return strings.Contains(string(answer), `"results"`)
}

// uploads sends so many bytes of a body of 1 MiB, and reports whether the node waits for the rest.
func (c claimant) uploads(bytes int) bool {
	c.start("POST", "/v1/query", 1<<20)
	_ = c.SetDeadline(time.Now().Add(10 * time.Millisecond))
	_, _ = io.WriteString(c, strings.Repeat(" ", bytes))
	_ = c.SetDeadline(time.Now().Add(10 * time.Millisecond))
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// opensTransaction queues a little more than 1 MiB on the Redis port.
func (c claimant) opensTransaction() bool {
	const commands, bytes = 18, 60_000
	echo := fmt.Sprintf("*2\r\n$4\r\nECHO\r\n$%d\r\n%s\r\n", bytes, strings.Repeat("x", bytes))
	_, _ = fmt.Fprintf(c, "AUTH %s\r\nMULTI\r\n%s", c.token, strings.Repeat(echo, commands))
	replies := bufio.NewReader(c)
	for range 2 + commands {
		if reply, _ := replies.ReadString('\n'); !strings.HasPrefix(reply, "+") {
			return false
		}
	}
	return true
}

// onSharedNode runs a node with tokens. connect opens a connection to an address for a new caller, who is
// a visitor if the role is "". The HTTP port is "server:80".
func onSharedNode(t *testing.T, configure func(*server.Config), connectionsMax int, scenario func(t *testing.T, connect func(identity.Role, string) claimant)) {
	t.Helper()
	onSite(t, 1, configure, func(t *testing.T, s site) {
		network := s.cluster.Network()
		listener, err := network.Host("server").Listen("server:80")
		if err != nil {
			t.Fatal(err)
		}
		port := httpapi.Open(httpapi.ServerConfig{Listener: listener, Budget: connlimit.NewBudget(connectionsMax), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.RemoteAddr = r.Header.Get("From")
			s.handler.ServeHTTP(w, r)
		})})
		defer time.Sleep(time.Second) // net/http lingers after an unfinished body
		defer func() { _ = port.Close() }()
		callers := 0
		scenario(t, func(role identity.Role, addr string) claimant {
			conn, err := network.Host("client").Dial(t.Context(), addr)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			callers++
			c := claimant{Conn: conn, address: fmt.Sprintf("192.0.2.%d:1", callers)}
			if role != "" {
				c.token = strings.TrimPrefix(mint(t, fmt.Sprint("caller", callers), role, time.Now().Add(time.Hour)), "Bearer ")
			}
			return c
		})
	})
}

// TestHigherClassesKeepAReserve fills each pool as visitors, then as users, and then as services. The first
// class gets the whole limit, and each later one still gets a quarter of it.
func TestHigherClassesKeepAReserve(t *testing.T) {
	need.Slow(t)
	const visitor = identity.Role("")
	defaults := func(*server.Config) {}
	fewWatchers := func(c *server.Config) { c.MaxWatchers = 8 }
	redis := func(c *server.Config) { c.RedisAddr = "n1:6381" }
	for _, pool := range []struct {
		name                      string
		configure                 func(*server.Config)
		connectionsMax            int
		addr                      string
		take                      func(claimant) bool
		visitors, users, services int // how many callers of each class fit
	}{
		{"watched groups", fewWatchers, 0, "server:80", claimant.watches, 8, 2, 2},
		{"live queries", fewWatchers, 0, "server:80", func(c claimant) bool { return c.opensStream("/v1/groups/live:1/counters") }, 8, 2, 2},
		{"connections of streams", defaults, 8, "server:80", claimant.watches, 8, 2, 2},
		{"connections of sockets", defaults, 8, "server:80", claimant.subscribes, 8, 2, 2},
		{"request bodies", defaults, 0, "server:80", func(c claimant) bool { return c.uploads(600_000) }, 64, 16, 16},
		{"Redis transactions", redis, 0, "n1:6381", claimant.opensTransaction, 0, 0, 63}, // users cannot read in a transaction
	} {
		t.Run(pool.name, func(t *testing.T) {
			onSharedNode(t, pool.configure, pool.connectionsMax, func(t *testing.T, connect func(identity.Role, string) claimant) {
				var holders []claimant
				fill := func(role identity.Role, want int) {
					t.Helper()
					got := 0
					for ; got <= want; got++ {
						c := connect(role, pool.addr)
						if !pool.take(c) {
							_ = c.Close()
							time.Sleep(time.Millisecond) // until the node has released what it had
							break
						}
						holders = append(holders, c)
					}
					if got != want {
						t.Errorf("%d callers with the role %q fit, want %d", got, role, want)
					}
				}
				fill(visitor, pool.visitors)
				fill(identity.RoleUser, pool.users)
				fill(identity.RoleService, pool.services)
				if !connect(identity.RoleService, "server:80").opensStream("/livez") {
					t.Error("a short request is not answered")
				}
				for _, c := range holders {
					_ = c.Close()
				}
				time.Sleep(time.Minute) // a stream notices the end when it next writes
				fill(visitor, pool.visitors)
			})
		})
	}
}

func TestUploadsAreChargedForWhatHasArrived(t *testing.T) {
	onSharedNode(t, func(*server.Config) {}, 0, func(t *testing.T, connect func(identity.Role, string) claimant) {
		for i := range 100 {
			if !connect("", "server:80").uploads(5000) {
				t.Fatalf("upload %d is refused, although less than 1 MiB has arrived in all", i)
			}
		}
	})
}
