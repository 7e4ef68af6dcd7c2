//go:build upgrade

package upgrade

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"tally/client"
	"tally/counter"
	"tally/fsm"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// TestHistoryAndGuests upgrades a cluster with what 0.11.0 has added outside the log: the files of a
// history, the stored cursor of a consumer, and the tokens of guests.
func TestHistoryAndGuests(t *testing.T) {
	t.Parallel()
	tested := 0
	for _, release := range fullyTested(t) {
		if strings.Contains(output(t, release, "serve", "--help"), "--guest-secret-file") {
			tested++
			t.Run(filepath.Base(release), func(t *testing.T) { testHistoryAndGuests(t, release) })
		}
	}
	if tested == 0 {
		t.Error("no release has a history and guests")
	}
}

func testHistoryAndGuests(t *testing.T, release string) {
	s := startSite(t, release)
	n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
	guest := s.guest(n1, "")
	s.like(n1, guest)
	s.use()
	// The cursor ends inside a batch.
	s.consume(release, n1, s.path("stored"), 1, 3)
	s.use()
	// A node that has joined with a snapshot copies the oldest file later. Until then only n1 has it.
	for _, n := range s.nodes {
		s.awaitOldestFile(n)
	}

	if release == newestRelease(t) {
		t.Log("the checkout copies the history from the release, and the release from the checkout")
		s.restart(n1, *checkout, true)
		s.restart(n2, *checkout, false)
		s.restart(n3, release, true)
		s.use()
		s.wantAllChanges(release, s.nodes...)
		s.restart(n3, *checkout, false)
	} else {
		for _, n := range s.nodes {
			s.stop(n)
		}
		s.serve(*checkout, s.nodes, s.flags...)
	}

	t.Log("the new level")
	s.tally(*checkout, "cluster", "level", "raise", "--token-file", s.path("admin"))
	await.True(t, "the level to rise", func() bool { return s.status().Level == int(fsm.HighestLevel) })
	s.use()
	s.wantAllChanges(release, s.nodes...)
	if renewed := s.guest(n2, guest.Token); renewed.User != guest.User {
		t.Errorf("%s was renewed as %s", guest.User, renewed.User)
	}
	s.like(n3, guest)

	t.Log("a recovery")
	s.awaitSameState()
	for _, n := range s.nodes {
		s.kill(n)
	}
	output(t, *checkout, "recover", "--replace", "--force", "--data-dir", n1.DataDir)
	s.serve(*checkout, s.nodes[:1], s.flags...)
	s.client = s.connectAs(s.admin, n1)
	s.use()
	s.wantAllChanges(*checkout, n1)
}

// A site is a cluster with a history and guests. Each event of use:a increases it by one.
type site struct {
	*cluster
	dir, admin string
	flags      []string
	used       int
}

func startSite(t *testing.T, release string) *site {
	s := &site{cluster: &cluster{t: t, nodes: newNodes(t)}, dir: t.TempDir()}
	s.writeFile("secret", rand.Text()+rand.Text())
	s.writeFile("rules", `- {who: [guests], groups: ["post:*"], may: [read, contribute], max: 1}`)
	s.admin = strings.TrimSpace(output(t, release, "token", "--secret-file", s.path("secret"), "--user", "admin", "--role", "admin"))
	s.writeFile("admin", s.admin)
	s.flags = []string{"--history", "1h", "--watch-events-max", "1", "--snapshot-interval", "50ms", "--snapshot-threshold", "5", "--trailing-logs", "5",
		"--identity", "jwt", "--jwt-secret-file", s.path("secret"), "--guest-secret-file", s.path("secret"), "--user-rules-file", s.path("rules")}
	s.serve(release, s.nodes[:1], s.flags...)
	s.serve(release, s.nodes[1:], append(s.flags, "--join", s.nodes[0].PeerAddr)...)
	s.client = s.connectAs(s.admin, s.nodes...)
	await.True(t, "three voters", func() bool {
		members := s.status().Members
		return len(members) == 3 && members[1].Voter && members[2].Voter
	})
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) writeFile(name, content string) {
	if err := os.WriteFile(s.path(name), []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) connectAs(token string, nodes ...*launch.Node) *client.Client {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL())
	}
	return s.connect("", urls, client.WithToken(token), client.WithoutDiscovery())
}

func historyFiles(n *launch.Node) []string {
	files, _ := filepath.Glob(filepath.Join(n.DataDir, "history", "*"))
	return files
}

// restart starts a node with a build. If it loses its history, restart waits until it has copied the
// oldest file again.
func (s *site) restart(n *launch.Node, build string, losesHistory bool) {
	s.t.Helper()
	s.stop(n)
	if losesHistory {
		if err := os.RemoveAll(filepath.Join(n.DataDir, "history")); err != nil {
			s.t.Fatal(err)
		}
	}
	s.start(n, build)
	s.awaitReady(n)
	s.awaitOldestFile(n)
}

func (s *site) awaitOldestFile(n *launch.Node) {
	s.t.Helper()
	await.True(s.t, "the oldest file on "+n.ID, func() bool {
		files := historyFiles(n)
		return len(files) > 0 && strings.HasPrefix(filepath.Base(files[0]), fmt.Sprintf("%020d-", 0))
	})
}

// use makes ten batches of two events.
func (s *site) use() {
	s.t.Helper()
	increase := counter.Operation{Kind: counter.Increase, Group: "use:a", Counters: []counter.Counter{{Key: "n", Value: 1}}}
	for range 10 {
		if _, err := s.client.Batch(s.t.Context(), []counter.Operation{increase, increase}); err != nil {
			s.t.Fatal(err)
		}
		s.used += 2
	}
}

// consume runs tally watch of a build with a cursor file, and wants the events from first to last.
func (s *site) consume(build string, n *launch.Node, cursorFile string, first, last int) {
	s.t.Helper()
	lines := output(s.t, build, "watch", "--prefix", "use:", "--after", "0", "--cursor-file", cursorFile, "--count", fmt.Sprint(last-first+1),
		"-o", "json", "--endpoints", n.HTTPAddr, "--token-file", s.path("admin"), "--timeout", callTimeout.String())
	for line := range strings.Lines(lines) {
		var event struct{ Value int }
		if err := json.Unmarshal([]byte(line), &event); err != nil || event.Value != first {
			s.t.Fatalf("%s on %s printed %s instead of event %d", filepath.Base(build), n.ID, line, first)
		}
		first++
	}
	if first != last+1 {
		s.t.Fatalf("%s on %s stopped before event %d of %d", filepath.Base(build), n.ID, first, last)
	}
}

// wantAllChanges continues copies of the stored cursor. A build gets the first changes, and the
// checkout the rest.
func (s *site) wantAllChanges(build string, nodes ...*launch.Node) {
	s.t.Helper()
	stored, err := os.ReadFile(s.path("stored"))
	if err != nil {
		s.t.Fatal(err)
	}
	for _, n := range nodes {
		s.writeFile("cursor", string(stored))
		s.consume(build, n, s.path("cursor"), 4, s.used-5)
		s.consume(*checkout, n, s.path("cursor"), s.used-4, s.used)
	}
}

type guest struct{ User, Token string }

// guest returns a new guest, or renews the token of one.
func (s *site) guest(n *launch.Node, token string) (g guest) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, n.URL()+"/v1/guests", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if err := json.NewDecoder(response.Body).Decode(&g); err != nil || g.User == "" {
		s.t.Fatalf("POST /v1/guests on %s: %s, %v", n.ID, response.Status, err)
	}
	return g
}

// like lets the only guest like a post, which counts once however often it does.
func (s *site) like(n *launch.Node, g guest) {
	s.t.Helper()
	like := counter.Operation{Kind: counter.Contribute, Group: "post:1", Contributor: g.User, Counters: []counter.Counter{{Key: "likes", Value: 1}}}
	if _, err := s.connectAs(g.Token, n).Batch(s.t.Context(), []counter.Operation{like}); err != nil {
		s.t.Fatal(err)
	}
	if likes, err := s.client.Counter("post:1", "likes").Get(s.t.Context()); err != nil || likes != 1 {
		s.t.Errorf("the post has %d likes: %v", likes, err)
	}
}

// output runs a command of a build, and returns what it prints.
func output(t *testing.T, build string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*callTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, build, args...)
	cmd.Stderr = &stderr
	printed, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &stderr)
	}
	return string(printed)
}
