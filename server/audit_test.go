package server_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// audited is a cluster that wants tokens, and has a file of revocations.
type audited struct {
	*clustertest.Cluster
	t       *testing.T
	key     identity.Key
	revoked string
}

func runAudited(t *testing.T, nodes int, scenario func(t *testing.T, c audited)) {
	dir := t.TempDir()
	secret, rules := filepath.Join(dir, "secret"), filepath.Join(dir, "rules")
	c := audited{t: t, revoked: filepath.Join(dir, "revoked.yaml")}
	c.write(secret, strings.Repeat("s", identity.SecretBytesMin))
	c.write(c.revoked, "")
	c.write(rules, `- {groups: ["*"], may: [read, watch, increase], max: 1}`)
	var err error
	if c.key, err = identity.ReadSecret(secret); err != nil {
		t.Fatal(err)
	}
	options := clustertest.Options{Nodes: nodes, Configure: func(config *server.Config) {
		config.RedisAddr, config.Identity, config.JWTSecretFile = config.NodeID+":6381", server.IdentityJWT, secret
		config.UserRulesFile = rules
		config.RevokedTokensFile, config.TrustedProxies = c.revoked, []string{"192.0.2.1"} // as in httptest
	}}
	options.Header = bearer(c.token("root", identity.RoleAdmin, time.Unix(0, 0)))
	clustertest.Run(t, options, func(t *testing.T, cluster *clustertest.Cluster) {
		c.t, c.Cluster = t, cluster
		scenario(t, c)
	})
}

func (c audited) write(path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c audited) token(user string, role identity.Role, issued time.Time) string {
	claims := identity.Claims{User: user, Role: role, Issued: issued, Expires: time.Now().Add(time.Hour)}
	token, err := identity.Mint(c.key, claims)
	if err != nil {
		c.t.Fatal(err)
	}
	return token
}

func bearer(token string) map[string]string {
	return map[string]string{"Authorization": "Bearer " + token}
}

// redis sends commands that must answer OK, and returns the connection.
func (c audited) redis(commands ...[]string) net.Conn {
	conn, err := c.Network().Host("client").Dial(c.t.Context(), "n1:6381")
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	for _, words := range commands {
		request := fmt.Sprintf("*%d\r\n", len(words))
		for _, word := range words {
			request += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
		}
		fmt.Fprint(conn, request)
		if reply, err := bufio.NewReader(conn).ReadString('\n'); reply != "+OK\r\n" {
			c.t.Fatalf("%s: %q, %v", words[0], reply, err)
		}
	}
	return conn
}

// lines returns the rest of each line of the log that has a message.
func (c audited) lines(message string) (found []string) {
	for _, match := range regexp.MustCompile(message+`: (.*)`).FindAllStringSubmatch(c.Log(), -1) {
		found = append(found, match[1])
	}
	return found
}

func TestAuditLines(t *testing.T) {
	runAudited(t, 1, func(t *testing.T, c audited) {
		n := c.WaitLeader()
		header := bearer(c.token("ann", identity.RoleAdmin, time.Now()))
		header["X-Request-Id"], header["X-Forwarded-For"] = "r1", "203.0.113.9"
		n.Increase("post:1", "likes", 1)
		n.Increase("post:2", "likes", 1)
		n.Do("PUT", "/v1/groups/poll/counters/a/contributions/bob", `{"value":1}`)
		for i, r := range []struct {
			method, path, body string
			want               string
			changes            uint64 // by how much the line's revision exceeds the one before the request
			outcome            string
		}{
			{"DELETE", "/v1/groups?prefix=post:", "", "action=delete-groups prefix=post: groups=2", 1, "ok"},
			{"DELETE", "/v1/groups?prefix=a%0Ab", "", `action=delete-groups prefix=a\nb groups=0`, 0, "ok"},
			{"DELETE", "/v1/contributions/bob", "", "action=withdraw-all user=bob contributions=1", 1, "ok"},
			{"PUT", "/v1/rankings/top", `{"key":"likes","prefix":"post:"}`, "action=declare-ranking name=top", 0, "ok"},
			{"DELETE", "/v1/rankings/top", "", "action=delete-ranking name=top", 0, "ok"},
			{"GET", "/v1/backup", "", "action=backup", 0, "ok"},
			{"GET", "/debug/pprof/goroutine", "", "action=profile name=goroutine", 0, "ok"},
			{"POST", "/v1/cluster/level", `{"hold":true}`, "action=change-level hold=true", 0, "ok"},
			{"DELETE", "/v1/cluster/members/n9", "", "action=remove-member member=n9", 0, "invalid_request"},
		} {
			revision := n.Machine().AppliedIndex() + r.changes
			n.DoWith(header, r.method, r.path, r.body)
			want := fmt.Sprintf("%s revision=%d outcome=%s caller=ann role=admin address=203.0.113.9 request_id=r1", r.want, revision, r.outcome)
			if lines := c.lines("audit"); len(lines) != i+1 || lines[i] != want {
				t.Fatalf("the last of these lines should be %s:\n%s", want, strings.Join(lines, "\n"))
			}
		}
	})
}

func TestFlushIsAuditedWithTheRevisionOfEachStep(t *testing.T) {
	runAudited(t, 1, func(t *testing.T, c audited) {
		n := c.WaitLeader()
		session := [][]string{{"AUTH", c.token("ann", identity.RoleService, time.Now())}, {"CLIENT", "SETNAME", "job"}, {"SELECT", "3"}}
		for half := range 2 { // more keys than one step deletes
			set := []string{"MSET"}
			for i := range 600 {
				set = append(set, fmt.Sprint(half, ":", i), "1")
			}
			c.redis(append(session, set)...)
		}
		before := n.Machine().AppliedIndex()
		c.redis(append(session, []string{"FLUSHDB"}, []string{"FLUSHDB"})...)
		lines := c.lines("audit")
		if len(lines) != 3 {
			t.Fatalf("got %q, want two steps and a flush of nothing", lines)
		}
		for i, revision := range []uint64{before + 1, before + 2, before + 2} {
			want := fmt.Sprintf(`action=flush databases=[3] revision=%d outcome=ok caller=ann role=service`, revision)
			if !strings.HasPrefix(lines[i], want) || !strings.HasSuffix(lines[i], "request_id=job") {
				t.Errorf("got %q, want %s", lines[i], want)
			}
		}
	})
}

func TestSlowRequestsAreLoggedAtALimitedRate(t *testing.T) {
	runAudited(t, 3, func(t *testing.T, c audited) {
		leader := c.WaitLeader()
		leader.Increase("room", "likes", 1)
		leader.Do("GET", "/v1/groups/room/watch?after=now&wait=3s", "")
		if lines := c.lines("slow request"); lines != nil {
			t.Fatalf("a quick change and a long poll were logged: %q", lines)
		}
		follower := c.Others(leader)[0]
		c.Isolate(follower)
		for range 5 { // they take 2 seconds each
			follower.DoWith(map[string]string{"X-Tally-Timeout": "2s"}, "GET", "/v1/groups/room/counters", "")
		}
		lines := c.lines("slow request")
		if len(lines) != 2 || !strings.HasPrefix(lines[0], "request=readCounters took=2s omitted=0 caller=root") || !strings.Contains(lines[1], "omitted=2") {
			t.Errorf("got %q", lines)
		}
	})
}

func TestRevokedUserIsLockedOut(t *testing.T) {
	runAudited(t, 1, func(t *testing.T, c audited) {
		n := c.WaitLeader()
		ann, bob := c.token("ann", identity.RoleService, time.Now()), c.token("bob", identity.RoleService, time.Now())
		ended := make(chan string, 6)
		for user, token := range map[string]string{"ann": ann, "bob": bob} {
			conn := c.redis([]string{"AUTH", token})
			go func() {
				_, _ = io.ReadAll(conn)
				ended <- user
			}()
			go func() {
				n.StreamQuery(bearer(token), "/v1/query", `{"reads":[{"group":"room"}]}`, func(clustertest.Message) bool { return true })
				ended <- user
			}()
			go func() {
				n.DoWith(bearer(token), "GET", "/v1/groups/room/watch?after=now&wait=20s", "")
				ended <- user
			}()
		}
		synctest.Wait()

		c.write(c.revoked, "ann: yesterday\n")
		if err := n.Process().Reload(); err == nil || !strings.Contains(err.Error(), "line 1: want a time") || len(ended) != 0 {
			t.Fatalf("a wrong file: %v, and %d connections have ended", err, len(ended))
		}
		c.write(c.revoked, "ann: "+time.Now().Format(time.RFC3339))
		if err := n.Process().Reload(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second) // virtual
		if len(ended) != 3 || !slices.Equal([]string{<-ended, <-ended, <-ended}, []string{"ann", "ann", "ann"}) {
			t.Errorf("exactly ann's stream, long poll and Redis connection should have ended")
		}
		for token, want := range map[string]int{ann: 401, bob: 200, c.token("ann", identity.RoleService, time.Now()): 200} {
			if reply := n.DoWith(bearer(token), "GET", "/v1/groups/room/counters", ""); reply.Status != want {
				t.Errorf("got %s, want %d", reply, want)
			}
		}
	})
}
