package server_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/server"
)

// TestCallLimitsMustMakeSense: values out of range are errors, 0 calls mean no limit.
func TestCallLimitsMustMakeSense(t *testing.T) {
	for _, test := range []struct {
		mutations, reads int
		window           time.Duration
		wrong            string // the setting that the error names, "" for no error
	}{
		{20, 20, 5 * time.Second, ""},
		{0, 0, 5 * time.Second, ""},
		{1, 10_000, time.Hour, ""},
		{-1, 20, 5 * time.Second, "user-mutations-max"},
		{10_001, 20, 5 * time.Second, "user-mutations-max"},
		{20, 10_001, 5 * time.Second, "user-reads-max"},
		{20, 20, 0, "user-calls-window"},
		{20, 20, 1500 * time.Millisecond, "user-calls-window"},
		{20, 20, time.Hour + time.Second, "user-calls-window"},
	} {
		config := server.Default()
		config.Fatal = func(error) {}
		config.UserMutationsMax, config.UserReadsMax, config.UserCallsWindow = test.mutations, test.reads, test.window
		err := config.Validate()
		if (err != nil) != (test.wrong != "") || err != nil && !strings.Contains(err.Error(), test.wrong) {
			t.Errorf("%d, %d in %v: got %v", test.mutations, test.reads, test.window, err)
		}
	}
}

// TestWatchLimitsMustMakeSense: a node needs room for at least one watcher and event.
func TestWatchLimitsMustMakeSense(t *testing.T) {
	for name, change := range map[string]func(*server.Config){
		"max-watchers":     func(c *server.Config) { c.MaxWatchers = 0 },
		"watch-events-max": func(c *server.Config) { c.WatchEventsMax = -1 },
		"watch-bytes-max":  func(c *server.Config) { c.WatchBytesMax = 0 },
		"watch-interval":   func(c *server.Config) { c.WatchInterval = time.Microsecond },
	} {
		config := server.Default()
		config.Fatal = func(error) {}
		if err := config.Validate(); err != nil {
			t.Fatal(err)
		}
		change(&config)
		if err := config.Validate(); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// TestValuesThatCannotWork: the spaces come from lists such as --join "a:1, b:2".
func TestValuesThatCannotWork(t *testing.T) {
	for value, change := range map[string]func(*server.Config){
		`" 10.0.0.2:9101"`:   func(c *server.Config) { c.Join = []string{"10.0.0.1:9101", " 10.0.0.2:9101"} },
		`" b*"`:              func(c *server.Config) { c.RefuseGroups = []string{"a*", " b*"} },
		`"0.0.0.0:9101"`:     func(c *server.Config) { c.AdvertisePeerAddr = "0.0.0.0:9101" },
		`"proxy.example"`:    func(c *server.Config) { c.TrustedProxies = []string{"::1", "10.0.0.0/8", "proxy.example"} },
		"1.5s":               func(c *server.Config) { c.PublicMaxAge = 1500 * time.Millisecond },
		"address-guests-max": func(c *server.Config) { c.AddressGuestsMax = -1 },
		"who: [guests]":      func(c *server.Config) { c.GuestSecretFile = "secret" },
		`"10.0.0.1:0"`:       func(c *server.Config) { c.AdvertisePeerAddr = "10.0.0.1:0" },
	} {
		config := server.Default()
		config.Fatal = func(error) {}
		change(&config)
		if err := config.Validate(); err == nil || !strings.Contains(err.Error(), value) {
			t.Errorf("%s: got %v", value, err)
		}
	}
}

// TestSettingsOfProviderAndRules: a setting that would protect nothing is refused.
func TestSettingsOfProviderAndRules(t *testing.T) {
	provider := func(c *server.Config) {
		c.Identity, c.OIDCIssuer, c.OIDCAudience = server.IdentityJWT, "https://id.example", "tally"
	}
	for reason, change := range map[string]func(*server.Config){
		"<nil>":                         provider,
		"oidc settings have no effect":  func(c *server.Config) { provider(c); c.Identity = server.IdentityNone },
		"needs both":                    func(c *server.Config) { provider(c); c.OIDCAudience = "" },
		"are the same":                  func(c *server.Config) { provider(c); c.JWTIssuer = c.OIDCIssuer },
		"CLAIM=VALUE":                   func(c *server.Config) { provider(c); c.OIDCRequire = []string{"aal"} },
		"oidc-user-prefix":              func(c *server.Config) { provider(c); c.OIDCUserPrefix = "\n" },
		"user-rules-file: open":         func(c *server.Config) { provider(c); c.UserRulesFile = t.TempDir() + "/none" },
		"ban-prefix has no effect":      func(c *server.Config) { c.BanPrefix = "ban:" },
		`"ban:*" is not valid`:          func(c *server.Config) { provider(c); c.BanPrefix = "ban:*" },
		`"ban:{sub}" is not valid`:      func(c *server.Config) { provider(c); c.BanPrefix = "ban:{sub}" },
		`bb" is not valid`:              func(c *server.Config) { provider(c); c.BanPrefix = strings.Repeat("b", 128) },
		"nobody could be banned":        func(c *server.Config) { provider(c); c.BanPrefix, c.RefuseGroups = "ban:", []string{"b*"} },
		"user-rules-file has no effect": func(c *server.Config) { c.UserRulesFile = "rules.yaml" },
	} {
		config := server.Default()
		config.Fatal = func(error) {}
		change(&config)
		if err := config.Validate(); !strings.Contains(fmt.Sprint(err), reason) {
			t.Errorf("got %v, want %s", err, reason)
		}
	}
}

// TestQueueOfProposalsIsBounded: the queue's memory is allocated when the node starts, so its
// length has a limit.
func TestQueueOfProposalsIsBounded(t *testing.T) {
	for most, fits := range map[int]bool{0: false, 1: true, server.ProposalsMaxMax: true, server.ProposalsMaxMax + 1: false} {
		config := server.Default()
		config.Fatal = func(error) {}
		config.ProposalsMax = most
		if err := config.Validate(); (err == nil) != fits {
			t.Errorf("%d: got %v", most, err)
		}
	}
}

// TestAdvertisedURLHasNoTrailingSlash: clients append paths to the URL.
func TestAdvertisedURLHasNoTrailingSlash(t *testing.T) {
	if got := advertisedURL(t, "127.0.0.1:0", "https://example.org/tally/"); got != "https://example.org/tally" {
		t.Errorf("the advertised URL is %s", got)
	}
}

// TestAdvertisedURLKeepsTheHostName: a certificate for the name is not valid for its IP address.
func TestAdvertisedURLKeepsTheHostName(t *testing.T) {
	if got := advertisedURL(t, "localhost:0", ""); !strings.HasPrefix(got, "http://localhost:") || strings.HasSuffix(got, ":0") {
		t.Errorf("the advertised URL is %s", got)
	}
}

// advertisedURL starts a node with these settings, and returns its URL.
func advertisedURL(t *testing.T, httpAddr, advertised string) string {
	t.Helper()
	config := server.Default()
	config.DataDir, config.HTTPAddr, config.PeerAddr = t.TempDir(), httpAddr, "127.0.0.1:0"
	config.AdvertiseHTTPURL, config.Insecure = advertised, true
	config.Fatal = func(err error) { t.Error(err) }
	n, err := server.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Close(context.Background()); err != nil {
		t.Error(err)
	}
	return n.HTTPURL()
}

// TestUserSigSettingsAreComplete: incomplete settings are refused.
func TestUserSigSettingsAreComplete(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*server.Config)
		want   string
	}{
		"key without application": {func(c *server.Config) { c.UserSigKeyFile = "key" }, "belong together"},
		"application without key": {func(c *server.Config) { c.SDKAppID = 1 }, "belong together"},
		"users without tokens":    {func(c *server.Config) { c.UserSigUsers = true }, "set identity jwt"},
		"users without a key":     {func(c *server.Config) { c.UserSigUsers, c.Identity = true, server.IdentityJWT }, "set usersig-key-file"},
		"no admins":               {func(c *server.Config) { c.UserSigKeyFile, c.SDKAppID, c.UserSigAdmins = "key", 1, nil }, "name at least one"},
	} {
		config := server.Default()
		config.Fatal = func(error) {}
		c.change(&config)
		if err := config.Validate(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// TestUserSigKeyMustBeReadable: a node that cannot verify signatures does not start.
func TestUserSigKeyMustBeReadable(t *testing.T) {
	open := filepath.Join(t.TempDir(), "open")
	if err := os.WriteFile(open, []byte(strings.Repeat("k", 64)), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(open, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(t.TempDir(), "none"), open} {
		config := server.Default()
		config.DataDir, config.HTTPAddr, config.PeerAddr = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
		config.Fatal = func(err error) { t.Error(err) }
		config.UserSigKeyFile, config.SDKAppID, config.Insecure = path, 1400000000, true
		n, err := server.Open(config)
		if err == nil {
			t.Fatal("the node started without a key", n.Close(context.Background()))
		}
		if !strings.Contains(err.Error(), path) {
			t.Errorf("got %v", err)
		}
	}
}

func TestPublishedNodeNeedsTokensOrInsecure(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("s", 64)), 0o600); err != nil {
		t.Fatal(err)
	}
	for setting, publish := range map[string]func(*server.Config){
		"tls-terminated":       func(c *server.Config) { c.TLSTerminated, c.AdvertiseHTTPURL = true, "https://localhost" },
		"trusted-proxy":        func(c *server.Config) { c.TrustedProxies = []string{"127.0.0.1"} },
		"allowed-host":         func(c *server.Config) { c.AllowedHosts = []string{"tally.example.org"} },
		"advertise-http-url":   func(c *server.Config) { c.AdvertiseHTTPURL = "http://tally.example.org" },
		"advertise-redis-addr": func(c *server.Config) { c.RedisAddr, c.AdvertiseRedisAddr = "127.0.0.1:6381", "192.0.2.1:6379" },
		"usersig-key-file":     func(c *server.Config) { c.UserSigKeyFile, c.SDKAppID = secret, 1 },
	} {
		open := server.Default()
		open.Fatal = func(error) {}
		publish(&open)
		if err := open.Validate(); err == nil || !strings.HasPrefix(err.Error(), setting+" means") {
			t.Errorf("%s without tokens: got %v", setting, err)
		}
		insecure, withTokens := open, open
		insecure.Insecure = true
		withTokens.Identity, withTokens.JWTSecretFile = server.IdentityJWT, secret
		if err := errors.Join(insecure.Validate(), withTokens.Validate()); err != nil {
			t.Errorf("%s: %v", setting, err)
		}
	}
	for _, url := range []string{"http://localhost:8080", "http://127.0.0.1:8080", "http://[::1]:8080"} {
		local := server.Default()
		local.Fatal, local.AdvertiseHTTPURL = func(error) {}, url
		if err := local.Validate(); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
}
