package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/bench/internal/offer"
	"tally/client"
	"tally/identity"
	"tally/internal/testkit/need"
	tallyserver "tally/server"
	"tally/server/servertest"
)

// TestViewersShowTheLikes subscribes to a node in each way. Only Linux has the viewers' addresses.
func TestViewersShowTheLikes(t *testing.T) {
	need.Slow(t)
	callers, service := startRoomNode(t)
	var likes int64
	for _, room := range rooms() {
		if room.Proxied {
			continue
		}
		t.Run(room.Name, func(t *testing.T) {
			audience, err := room.Subscribe(t.Context(), callers)
			if err != nil {
				t.Fatal(err)
			}
			defer audience.Close()
			for range 3 {
				if _, err := service.Increase(t.Context(), offer.Room, map[string]int64{"gifts": 100, "likes": 1}); err != nil {
					t.Fatal(err)
				}
				likes++
				if err := audience.(*roomAudience).await(t.Context(), likes); err != nil {
					t.Fatal(err)
				}
			}
			if got := audience.Sample(); got.Shown[0] != likes || got.Bytes == 0 || got.Resets > 0 {
				t.Errorf("got %+v, want %d likes, some bytes and no reset", got, likes)
			}
		})
	}
}

// startRoomNode starts a node that requires tokens. It returns three viewers, and a service's client.
func startRoomNode(t *testing.T) (offer.Callers, *client.Client) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(pageSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	node := servertest.Start(t, func(c *tallyserver.Config) {
		c.Identity, c.JWTSecretFile = tallyserver.IdentityJWT, secret
		c.CORSOrigins = []string{offer.Origin}
	})
	key, err := identity.ReadSecret(secret)
	if err != nil {
		t.Fatal(err)
	}
	token, err := identity.Mint(key, identity.Claims{User: "shop", Role: identity.RoleService, Issued: time.Now(), Expires: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	service, err := client.New([]string{node.URL()}, client.WithToken(token), client.WithTimeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = service.Close() })
	return offer.Callers{Addrs: []string{strings.TrimPrefix(node.URL(), "http://")}, Viewers: 3, SecretFile: secret}, service
}
