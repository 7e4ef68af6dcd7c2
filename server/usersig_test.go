package server_test

import (
	"bytes"
	"compress/zlib"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/server"
)

func TestUserSigAdminIsNoGuest(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret-and-rules")
	if err := os.WriteFile(path, []byte("# "+strings.Repeat("s", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	config := server.Default()
	config.Fatal = func(error) {}
	config.Identity, config.GuestSecretFile, config.UserRulesFile = server.IdentityJWT, path, path
	for admin, refused := range map[string]bool{"guest:42": false, "guest:" + strings.Repeat("A", 26): true} {
		config.UserSigAdmins = []string{admin}
		if err := config.Validate(); (err != nil) != refused {
			t.Errorf("%s: %v", admin, err)
		}
	}
}

// TestUserSigOpensTheOriginalsAPI: only admins with a valid signature are served.
func TestUserSigOpensTheOriginalsAPI(t *testing.T) {
	key := strings.Repeat("k", 64)
	config := server.Default()
	config.Insecure = true
	n := openWithUserSigKey(t, config, key)
	for _, c := range []struct{ user, key, want string }{
		{"administrator", key, `"ErrorCode":0,"GroupCounter":[{"Key":"like","Value":5}]`},
		{"administrator", key[1:] + "0", `"ErrorCode":60004`},
		{"ann", key, `"ErrorCode":60010`},
	} {
		query := url.Values{"sdkappid": {"1400000000"}, "identifier": {c.user}, "usersig": {userSig(t, c.key, c.user)}, "contenttype": {"json"}}
		body := strings.NewReader(`{"GroupId":"g","GroupCounter":[{"Key":"like","Value":5}],"Mode":"Set"}`)
		reply, err := http.Post(n.HTTPURL()+"/v4/group_open_http_svc/update_group_counter?"+query.Encode(), "application/json", body)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(reply.Body)
		reply.Body.Close()
		if err != nil || reply.StatusCode != 200 || !strings.Contains(string(text), c.want) {
			t.Errorf("%s: got %d %s, %v; want %s", c.user, reply.StatusCode, text, err, c.want)
		}
	}
}

func TestUserSigUsersNeedNoJWTSecret(t *testing.T) {
	key := strings.Repeat("k", 64)
	config := server.Default()
	config.Identity, config.UserSigUsers = server.IdentityJWT, true
	config.UserRulesFile = filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(config.UserRulesFile, []byte("- {groups: [room], may: [read]}"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := openWithUserSigKey(t, config, key)
	ann, err := client.New([]string{n.HTTPURL()}, client.WithoutDiscovery(), client.WithToken(userSig(t, key, "ann")))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ann.Close() }()
	if _, err := ann.Get(t.Context(), "room"); err != nil {
		t.Error(err)
	}
}

func TestUserSigUsersNeedRules(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key-and-rules")
	if err := os.WriteFile(path, []byte("# "+strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	for rules, refused := range map[string]bool{"": true, path: false} {
		c := server.Default()
		c.Fatal = func(error) {}
		c.Identity, c.UserSigUsers, c.UserRulesFile = server.IdentityJWT, true, rules
		c.UserSigKeyFile, c.SDKAppID = path, 1400000000
		if err := c.Validate(); (err != nil) != refused || refused && !strings.Contains(err.Error(), "set user-rules-file") {
			t.Errorf("with the rules %q: got %v", rules, err)
		}
	}
}

func openWithUserSigKey(t *testing.T, config server.Config, key string) *server.Node {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(key+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	config.DataDir, config.HTTPAddr, config.PeerAddr = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
	config.Fatal = func(err error) { t.Error(err) }
	config.UserSigKeyFile, config.SDKAppID = path, 1400000000
	n, err := server.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return n
}

// userSig returns a signature that is valid for an hour.
func userSig(t *testing.T, key, user string) string {
	t.Helper()
	now := time.Now().Unix()
	mac := hmac.New(sha256.New, []byte(key))
	fmt.Fprintf(mac, "TLS.identifier:%s\nTLS.sdkappid:1400000000\nTLS.time:%d\nTLS.expire:3600\n", user, now)
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	fmt.Fprintf(w, `{"TLS.ver":"2.0","TLS.identifier":%q,"TLS.sdkappid":1400000000,"TLS.expire":3600,"TLS.time":%d,"TLS.sig":%q}`,
		user, now, base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer("+", "*", "/", "-", "=", "_").Replace(base64.StdEncoding.EncodeToString(packed.Bytes()))
}
