package serve

import (
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/access/identity"
)

// TestJWTFailsClosed: a node that cannot authenticate its clients as configured does
// not start. It says what to do and writes nothing to disk.
func TestJWTFailsClosed(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	write := func(name, text string, mode os.FileMode) string {
		if err := os.WriteFile(path(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path(name), mode); err != nil { // not cut by the umask
			t.Fatal(err)
		}
		return path(name)
	}
	const enough = "0123456789abcdef0123456789abcdef"
	secret := write("secret", enough, 0o600)
	for name, test := range map[string]struct{ args, want string }{
		"no key":                      {"--identity=jwt", "set jwt-secret-file or jwt-key-file"},
		"no such secret":              {"--identity=jwt --jwt-secret-file=" + path("none"), "(umask 077; openssl rand -base64 48 >" + path("none") + ")"},
		"a directory":                 {"--identity=jwt --jwt-secret-file=" + dir, "JWT secret"},
		"a short secret":              {"--identity=jwt --jwt-secret-file=" + write("short", enough[1:], 0o600), "at least 32 are needed; create one: openssl rand"},
		"a secret that all may read":  {"--identity=jwt --jwt-secret-file=" + write("open", enough, 0o604), "chmod o= " + path("open")},
		"a public key as the secret":  {"--identity=jwt --jwt-secret-file=" + write("public", "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n", 0o600), "not a secret"},
		"a secret as a public key":    {"--identity=jwt --jwt-key-file=" + secret, "neither a PEM block nor a JSON Web Key Set"},
		"a private key":               {"--identity=jwt --jwt-key-file=" + write("private", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n", 0o600), "nodes must not have"},
		"one good key and one bad":    {"--identity=jwt --jwt-secret-file=" + secret + " --jwt-key-file=" + path("none"), "JWT key"},
		"a secret without jwt":        {"--jwt-secret-file=" + secret, "set identity jwt"},
		"an issuer without jwt":       {"--identity=none --jwt-issuer=me", "set identity jwt"},
		"tokens, and an open port":    {"--identity=jwt --jwt-secret-file=" + secret + " --peer-addr=192.0.2.1:9101", "or set insecure"},
		"no tokens, and an open port": {"--http-addr=192.0.2.1:8101", "or set insecure"},
		"half of peer TLS":            {"--peer-tls-ca=" + secret, "all of peer-tls-ca, peer-tls-cert and peer-tls-key"},
		"no certificates":             {"--peer-tls-ca=" + secret + " --peer-tls-cert=" + secret + " --peer-tls-key=" + secret, "has no certificate in PEM"},
		"unknown metrics-for":         {"--metrics-for=friends", "use anyone, admin or nobody"},
	} {
		t.Run(name, func(t *testing.T) {
			data := filepath.Join(t.TempDir(), "data")
			code, _, stderr := run(t, nil, append(strings.Fields(test.args), "--data-dir="+data)...)
			if code != exitUsage || !strings.Contains(stderr, test.want) {
				t.Errorf("exit code %d, stderr %q; want code %d and %q", code, stderr, exitUsage, test.want)
			}
			if strings.Contains(stderr, enough[1:]) {
				t.Errorf("the secret is in the error: %s", stderr)
			}
			if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the data directory was touched: %v", err)
			}
		})
	}
}

// TestSecretsStaySecret calls a node with the log level trace, with valid and invalid
// tokens in every place where a client might put one. Neither the tokens nor the secret
// may be in its log, metrics, data or replies.
func TestSecretsStaySecret(t *testing.T) {
	dir := t.TempDir()
	secret := "a-secret-of-many-bytes-" + strings.Repeat("s3cret", 8)
	secretFile := filepath.Join(dir, "secret")
	if err := os.WriteFile(secretFile, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(dir, "data")
	p := start(t, append(onFreePorts(t), "--identity=jwt", "--jwt-secret-file="+secretFile, "--log-level=trace", "--data-dir="+data)...)
	base, _, _ := strings.Cut(p.urls[0], "/v1/")

	tokens := createTokens(t, secret)
	var replies []string
	for _, token := range tokens {
		replies = append(replies, callEverywhere(t, base, token)...)
	}
	metrics := get(t, base+"/metrics", nil)
	if !strings.Contains(metrics, "tally_http_requests_total") {
		t.Errorf("no metrics: %.200s", metrics)
	}
	p.stop(t, syscall.SIGTERM)

	written := map[string]string{"the log": p.output(t), "the metrics": metrics, "the replies": strings.Join(replies, "\n")}
	err := filepath.WalkDir(data, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		written[path] = string(content)
		return err
	})
	if err != nil || len(written) < 5 {
		t.Fatalf("only %d things were written, %v", len(written), err)
	}
	if !strings.Contains(written["the log"], `"@level":"debug"`) {
		t.Errorf("the log has no debug messages:\n%s", written["the log"])
	}
	hidden := map[string]string{"the secret": secret, "the secret in base64": base64.RawStdEncoding.EncodeToString([]byte(secret))}
	for kind, token := range tokens {
		signature := token[strings.LastIndex(token, ".")+1:]
		hidden[kind], hidden["the signature of "+kind] = token, signature
	}
	for where, text := range written {
		for what, word := range hidden {
			if len(word) > 8 && strings.Contains(text, word) {
				t.Errorf("%s is in %s", what, where)
			}
		}
	}
}

// createTokens returns valid and invalid tokens by their description.
func createTokens(t *testing.T, secret string) map[string]string {
	t.Helper()
	create := func(secret string, role identity.Role, expires time.Time) string {
		key, err := identity.NewSecret([]byte(secret))
		if err != nil {
			t.Fatal(err)
		}
		token, err := identity.Mint(key, identity.Claims{User: "ann", Role: role, Issued: expires.Add(-2 * time.Hour), Expires: expires})
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	hour := time.Now().Add(time.Hour)
	good := create(secret, identity.RoleAdmin, hour)
	return map[string]string{
		"a user's token":   create(secret, identity.RoleUser, hour),
		"an admin's token": good,
		"an old token":     create(secret, identity.RoleUser, time.Now().Add(-time.Hour)),
		"a forged token":   create(secret+"!", identity.RoleUser, hour),
		"a broken token":   strings.Replace(good, ".", ".!", 1),
	}
}

// callEverywhere sends requests with the token in the right place and in wrong ones. It
// returns the replies, except to requests with the token in the URL, which errors may
// quote.
func callEverywhere(t *testing.T, base, token string) (replies []string) {
	t.Helper()
	bearer := http.Header{"Authorization": {"Bearer " + token}}
	for _, path := range []string{"/v1/groups/g/counters", "/v1/groups", "/v1/cluster", "/v1/groups/g/watch?wait=0s", "/v1/groups/g/watch?colour=red", "/nowhere"} {
		replies = append(replies, get(t, base+path, bearer))
	}
	for _, header := range []http.Header{
		{"Authorization": {"Basic " + token}}, {"Authorization": {token}}, {"Authorization": {"Bearer " + token, "Bearer " + token}},
		{"Cookie": {"token=" + token}}, {"X-Api-Key": {token}}, {"X-Tally-User": {token}},
	} {
		replies = append(replies, get(t, base+"/v1/groups/g/counters", header))
	}
	replies = append(replies, get(t, base+"/v1/groups/g/watch", http.Header{"Authorization": {"Bearer " + token}, "Accept": {"text/event-stream"}, "Last-Event-Id": {"x"}}))
	get(t, base+"/v1/groups/g/counters?access_token="+token, nil)
	get(t, base+"/v1/"+token, bearer)
	return replies
}

func get(t *testing.T, url string, header http.Header) string {
	t.Helper()
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if header != nil {
		request.Header = header
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	if err := response.Header.Write(&text); err != nil {
		t.Fatal(err)
	}
	return text.String() + string(body)
}
