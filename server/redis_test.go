package server_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

func TestPipelinedReadsCountAsLinearizable(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("s", identity.SecretBytesMin)), 0o600); err != nil {
		t.Fatal(err)
	}
	rules := filepath.Join(t.TempDir(), "rules")
	if err := os.WriteFile(rules, []byte(`- {groups: ["*"], may: [read]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := identity.ReadSecret(secret)
	if err != nil {
		t.Fatal(err)
	}
	mint := func(role identity.Role) string { // virtual time begins in 2000
		token, err := identity.Mint(key, identity.Claims{User: "ann", Role: role, Issued: time.Unix(0, 0), Expires: time.Now()})
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) {
		c.RedisAddr, c.Identity, c.JWTSecretFile, c.UserReadsMax = "n1:6381", server.IdentityJWT, secret, 2
		c.UserRulesFile = rules
	}}
	options.Header = map[string]string{"Authorization": "Bearer " + mint(identity.RoleAdmin)}
	token := mint(identity.RoleUser)
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		conn, err := c.Network().Host("client").Dial(t.Context(), "n1:6381")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n%s", len(token), token, strings.Repeat("*2\r\n$3\r\nGET\r\n$1\r\na\r\n", 3))
		replies := bufio.NewReader(conn)
		for _, want := range []string{"+OK", "$-1", "$-1", "-TRYAGAIN"} {
			if got, err := replies.ReadString('\n'); !strings.HasPrefix(got, want) {
				t.Errorf("got %q, %v; want %s", got, err, want)
			}
		}
	})
}

func TestEachPortCanUseAllConnections(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) { c.RedisAddr, c.ConnectionsMax = "n1:6381", 4 }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		var opened []func() bool
		// open adds connections, and checks which of all connections still answer.
		open := func(addr, request string, count int, want string) {
			t.Helper()
			for range count {
				conn, err := c.Network().Host("client").Dial(t.Context(), addr)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = conn.Close() })
				opened = append(opened, func() bool {
					defer synctest.Wait() // until the connection is idle again
					_, _ = io.WriteString(conn, request)
					_, err := conn.Read(make([]byte, 4096))
					return err == nil
				})
				synctest.Wait()
			}
			var got []int
			for i, answers := range opened {
				if answers() {
					got = append(got, i)
				}
			}
			if fmt.Sprint(got) != want {
				t.Errorf("after %d more at %s, %v answer; want %s", count, addr, got, want)
			}
		}
		http := strings.TrimPrefix(c.WaitLeader().Process().HTTPURL(), "http://")
		open(http, "GET /livez HTTP/1.1\r\nHost: n1\r\n\r\n", 4, "[0 1 2 3]")
		open("n1:6381", "PING\r\n", 2, "[2 3 4 5]")
	})
}
