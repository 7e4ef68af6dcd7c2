package server_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/internal/access/identity"
	"tally/internal/monitoring/health"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

func TestNodesWithDifferentSettingsAreReported(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	secret := write("secret", strings.Repeat("s", 32))
	key, err := identity.ReadSecret(secret)
	if err != nil {
		t.Fatal(err)
	}
	token, err := identity.Mint(key, identity.Claims{User: "root", Role: identity.RoleAdmin, Issued: time.Unix(1, 0), Expires: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"n1", "n2"} {
		write(id+"rules", "- {groups: [g], may: [read]}")
		write(id+"revoked", "ann: 2030-01-01T12:00:00Z\nbob: 2030-01-01T12:00:00Z")
	}
	// These files say the same in another way.
	write("n3rules", "# For all users.\n- may: [read]\n  groups: ['g']")
	write("n3revoked", "bob: 2030-01-01T14:00:00+02:00\nann: 2030-01-01T12:00:00Z")

	options := clustertest.Options{Header: map[string]string{"Authorization": "Bearer " + token}, Configure: func(c *server.Config) {
		c.Identity, c.JWTSecretFile, c.PrefixBytesMax = server.IdentityJWT, secret, map[string]uint64{"tenant:": 1 << 20}
		c.UserRulesFile, c.RevokedTokensFile = filepath.Join(dir, c.NodeID+"rules"), filepath.Join(dir, c.NodeID+"revoked")
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		// want checks the findings about settings, of which each names one of the subjects.
		want := func(subjects ...string) {
			t.Helper()
			c.WaitLeader()
			c.WaitAgree()
			var got []string
			for _, f := range c.Node("n1").Process().Overview(t.Context()).Findings {
				if !strings.HasPrefix(f.Code, "settings_") {
					continue
				}
				subject, _, _ := strings.Cut(strings.TrimPrefix(f.Text, "the nodes have different "), " (n1, n2 versus n3), so ")
				got = append(got, subject)
				if f.Code != "settings_changing" || !health.IsAdvice(f) {
					t.Errorf("got %+v during a rolling change", f)
				}
			}
			if strings.Join(got, ";") != strings.Join(subjects, ";") {
				t.Errorf("got findings about %q, want %q", got, subjects)
			}
		}
		change := func(n *clustertest.Node) {
			n.Configure(func(c *server.Config) { c.BanPrefix = "ban:" })
			n.Restart()
			write(n.ID+"rules", "- {groups: [g], may: [read, watch]}")
			write(n.ID+"revoked", "cy: 2030-01-01T12:00:00Z")
			if err := n.Process().Reload(); err != nil {
				t.Fatal(err)
			}
			if _, err := n.Process().ReloadQuotas(map[string]uint64{"tenant:": 2 << 20}); err != nil {
				t.Fatal(err)
			}
		}

		want()
		change(c.Node("n1"))
		change(c.Node("n2"))
		want("rules", "revoked tokens", "memory quotas", "ban prefixes")

		// A reload that changes nothing does not postpone the warning.
		n3 := c.Node("n3").Process()
		time.Sleep(3 * time.Second)
		if err := n3.Reload(); err != nil {
			t.Fatal(err)
		}
		if got := n3.Overview(t.Context()).Nodes["n3"].Settings["user-rules-file"]; got.AgeSeconds < 3 {
			t.Errorf("after a reload, the rules are %+v", got)
		}

		change(c.Node("n3"))
		want()
	})
}
