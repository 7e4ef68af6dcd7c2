package server_test

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"tally/internal/testkit/await"
	"tally/server"
)

func TestWatchEndsWithTheLastKeyOfTheProvider(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	var withdrawn atomic.Bool
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		keys := []jose.JSONWebKey{{Key: public}}
		if withdrawn.Load() {
			keys = keys[:0]
		}
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: keys})
	}))
	defer provider.Close()

	config := server.Default()
	config.DataDir, config.HTTPAddr, config.PeerAddr = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
	config.Fatal = func(err error) { t.Error(err) }
	config.Identity, config.OIDCIssuer, config.OIDCKeysURL = server.IdentityJWT, "app", provider.URL
	config.OIDCAudience, config.OIDCAudienceClaim = "tally", "client_id"
	config.UserRulesFile = filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(config.UserRulesFile, []byte("- {groups: [room], may: [read, watch]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := server.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()

	token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, jwt.MapClaims{
		"iss": "app", "client_id": "tally", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString(private)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.HTTPURL()+"/v1/groups/room/watch", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Accept": {"text/event-stream"}, "Authorization": {"Bearer " + token}}
	var stream *http.Response
	await.True(t, "the node to accept the watch", func() bool {
		if stream, err = http.DefaultClient.Do(request); err == nil && stream.StatusCode != http.StatusOK {
			err = errors.Join(errors.New(stream.Status), stream.Body.Close())
		}
		return err == nil
	})
	defer stream.Body.Close()

	withdrawn.Store(true)
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	if events, err := io.ReadAll(stream.Body); err != nil || !strings.Contains(string(events), "the token was revoked, or its key") {
		t.Errorf("the watch ended with %v:\n%s", err, events)
	}
}
