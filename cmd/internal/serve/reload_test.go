package serve

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/access/identity"
	"tally/internal/testkit/await"
)

// write replaces a file atomically, as operators should.
func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func bearer(t *testing.T, secret string) http.Header {
	t.Helper()
	key, err := identity.NewSecret([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	token, err := identity.Mint(key, identity.Claims{User: "ann", Role: identity.RoleUser, Issued: time.Now(), Expires: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	return http.Header{"Authorization": {"Bearer " + token}}
}

// TestHangupReloads replaces the key of tokens and the log level of a running node. Files that
// cannot be used change nothing.
func TestHangupReloads(t *testing.T) {
	old, next := strings.Repeat("old", 20), strings.Repeat("new", 20)
	dir := t.TempDir()
	secret, config := filepath.Join(dir, "secret"), filepath.Join(dir, "tally.yaml")
	write(t, secret, old)
	write(t, config, "log-level: info\n")
	rules := filepath.Join(dir, "rules")
	write(t, rules, "- {groups: [g], may: [read, watch]}")
	p := start(t, append(onFreePorts(t), "--identity=jwt", "--jwt-secret-file="+secret, "--user-rules-file="+rules, "--config="+config)...)
	base, _, _ := strings.Cut(p.urls[0], "/v1/")
	allowed := func(secret string) bool {
		return !strings.Contains(get(t, base+"/v1/groups/g/counters", bearer(t, secret)), "unauthenticated")
	}
	reload := func(result string) {
		t.Helper()
		before := strings.Count(p.output(t), result)
		if err := p.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		await.True(t, result, func() bool { return strings.Count(p.output(t), result) > before })
	}

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/v1/groups/g/watch", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = bearer(t, old)
	request.Header.Set("Accept", "text/event-stream")
	stream, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()

	write(t, secret, "short")
	reload("nothing was reloaded")
	write(t, secret, next)
	write(t, config, "log-level: loud\n")
	reload("nothing was reloaded")
	if !allowed(old) || allowed(next) {
		t.Error("a file that cannot be used has changed something")
	}

	write(t, config, "log-level: warn\nrequest-timeout: 9s\n")
	reload("were reloaded")
	if allowed(old) || !allowed(next) {
		t.Error("the node uses the old key")
	}
	var last string
	for lines := bufio.NewScanner(stream.Body); lines.Scan(); { // until the node ends the stream
		if text := lines.Text(); text != "" {
			last = text
		}
	}
	if !strings.Contains(last, "the token was revoked, or its key") {
		t.Errorf("the stream ended with %q", last)
	}
	p.stop(t, syscall.SIGTERM)
	if !strings.Contains(p.output(t), `["request-timeout"]`) {
		t.Error("the log does not name the setting that needs a restart")
	}
	if strings.Contains(p.output(t), `"@message":"stopping"`) {
		t.Error("the node uses the old log level")
	}
}

// TestHangupReloadsRules: new rules apply to requests and to open watches. A bad file changes nothing.
func TestHangupReloadsRules(t *testing.T) {
	text, dir := strings.Repeat("secret", 10), t.TempDir()
	secret, rules := filepath.Join(dir, "secret"), filepath.Join(dir, "rules.yaml")
	write(t, secret, text)
	write(t, rules, "- {groups: [old], may: [read, watch]}\n")
	p := start(t, append(onFreePorts(t), "--identity=jwt", "--jwt-secret-file="+secret, "--user-rules-file="+rules)...)
	base, _, _ := strings.Cut(p.urls[0], "/v1/")
	reload := func(file, result, allowed string) {
		t.Helper()
		write(t, rules, file)
		if err := p.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		await.True(t, result, func() bool { return strings.Contains(p.output(t), result) })
		for _, group := range []string{"old", "new"} {
			if reply := get(t, base+"/v1/groups/"+group+"/counters", bearer(t, text)); strings.Contains(reply, "no rule allows") == (group == allowed) {
				t.Errorf("%s: %s", group, reply)
			}
		}
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/v1/groups/old/watch", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = bearer(t, text)
	request.Header.Set("Accept", "text/event-stream")
	stream, err := http.DefaultClient.Do(request)
	if err != nil || stream.StatusCode != http.StatusOK {
		t.Fatal(stream, err)
	}
	defer stream.Body.Close()

	reload("- {groups: [new], may: [read]}\n- {groups: [new], can: [watch]}\n", "rules.yaml: line 2: the field", "old")
	reload("- {groups: [new], may: [read, watch]}\n", "were reloaded", "new")
	if _, err := io.Copy(io.Discard, stream.Body); err != nil { // until the node ends the stream
		t.Error(err)
	}
}

// TestDrainTime: a node that is told to stop reports that it is not ready, but serves requests for
// a while.
func TestDrainTime(t *testing.T) {
	p := start(t, append(onFreePorts(t), "--drain-time=1h")...)
	base, _, _ := strings.Cut(p.urls[0], "/v1/")
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the node not to be ready", func() bool { return strings.Contains(get(t, base+"/readyz", nil), "[-]shutdown") })
	answer(t, http.MethodPost, p.urls[0])

	p = start(t, append(onFreePorts(t), "--drain-time=10ms")...)
	p.stop(t, syscall.SIGTERM)
}

// TestShutdownTimeout: a request that does not end is abandoned, and the node says so.
func TestShutdownTimeout(t *testing.T) {
	// The timeout must be shorter than httpapi's drainTimeout, which ends unfinished requests.
	p := start(t, append(onFreePorts(t), "--shutdown-timeout=200ms")...)
	base, _, _ := strings.Cut(p.urls[0], "/v1/")
	conn, err := net.Dial("tcp", strings.TrimPrefix(base, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// The node asks for the body when it handles the request.
	if _, err := io.WriteString(conn, "POST /v1/batch HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "100 Continue") {
		t.Fatalf("got %q: %v", line, err)
	}
	if exit, err := p.End(syscall.SIGTERM, endTimeout); exit.Code != 1 || !strings.Contains(p.output(t), "did not end within 200ms (--shutdown-timeout)") {
		t.Errorf("%v: %v", exit, err)
	}
}

func TestFailedReloadShowsUntilOneSucceeds(t *testing.T) {
	dir := t.TempDir()
	secret, config, revoked := filepath.Join(dir, "secret"), filepath.Join(dir, "tally.yaml"), filepath.Join(dir, "revoked.yaml")
	write(t, secret, strings.Repeat("secret", 10))
	write(t, config, "metrics-for: anyone\n")
	write(t, revoked, "")
	p := start(t, append(onFreePorts(t), "--identity=jwt", "--jwt-secret-file="+secret, "--config="+config, "--revoked-tokens-file="+revoked)...)
	base, _, _ := strings.Cut(p.urls[0], "/v1/")
	for _, step := range []struct{ file, text, failed string }{
		{revoked, "bob: 2020-01-01T00:00:00Zann: 2020-01-01T00:00:00Z\n", "1"},
		{revoked, "bob: 2020-01-01T00:00:00Z\nann: 2020-01-01T00:00:00Z\n", "0"},
		{config, "log-level: loud\n", "1"},
	} {
		write(t, step.file, step.text)
		if err := p.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		await.True(t, "the metric after "+step.text, func() bool {
			return strings.Contains(get(t, base+"/metrics", nil), "\ntally_cluster_reload_failed "+step.failed)
		})
	}
	await.True(t, "the number of revoked users", func() bool { return strings.Contains(p.output(t), `"users":2`) })
}
