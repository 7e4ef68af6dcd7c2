package server_test

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"tally/client"
	"tally/counter"
	"tally/server"
)

// TestBanAppliesToTheNameThatTallySees bans the ann of a UserSig and the ann of an identity provider,
// whose name has a prefix. It also shows the error as the Go client returns it.
func TestBanAppliesToTheNameThatTallySees(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}})
	}))
	t.Cleanup(provider.Close)

	key := strings.Repeat("k", 64)
	config := server.Default()
	config.Identity, config.UserSigUsers, config.BanPrefix = server.IdentityJWT, true, "ban:"
	config.OIDCIssuer, config.OIDCKeysURL, config.OIDCAudience, config.OIDCUserPrefix = "app", provider.URL, "tally", "id-"
	config.OIDCRoleClaim = "role"
	config.UserRulesFile = filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(config.UserRulesFile, []byte("- {groups: [room], keys: [claps], may: [read, increase], max: 1}"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := openWithUserSigKey(t, config, key)
	connect := func(token string) *client.Client {
		c, err := client.New([]string{n.HTTPURL()}, client.WithoutDiscovery(), client.WithToken(token))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	ofProvider := func(user, role string) *client.Client {
		claims := jwt.MapClaims{"iss": "app", "aud": "tally", "sub": user, "role": role, "exp": time.Now().Add(time.Hour).Unix()}
		token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims).SignedString(private)
		if err != nil {
			t.Fatal(err)
		}
		return connect(token)
	}

	backend := ofProvider("backend", "service")
	users := map[string]*client.Client{"ann": connect(userSig(t, key, "ann")), "id-ann": ofProvider("ann", "user")}
	for banned := range users {
		if _, err := backend.Set(t.Context(), "ban:"+banned, map[string]int64{counter.BanKey: 1}); err != nil {
			t.Fatal(err)
		}
		for name, user := range users {
			_, err := user.Increase(t.Context(), "room", map[string]int64{"claps": 1})
			if name == banned && !errors.Is(err, counter.Banned) || name != banned && err != nil {
				t.Errorf("while %s is banned, %s gets %v", banned, name, err)
			}
		}
		if _, err := backend.Set(t.Context(), "ban:"+banned, map[string]int64{counter.BanKey: 0}); err != nil {
			t.Fatal(err)
		}
	}
}
