package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/bench/internal/offer"
	"tally/bench/internal/surge"
	"tally/client"
	"tally/internal/access/identity"
	"tally/internal/testkit/need"
	tallyserver "tally/server"
	"tally/server/servertest"
)

// TestViewersShowTheLikes subscribes to a node in each way, and taps on the sockets.
// Only Linux has the viewers' addresses.
func TestViewersShowTheLikes(t *testing.T) {
	need.Slow(t)
	callers, service := startRoomNode(t, 100)
	var likes int64
	for _, room := range rooms() {
		if room.Proxied {
			continue
		}
		t.Run(room.Name, func(t *testing.T) {
			callers.Action = room.Action
			audience, err := room.Subscribe(t.Context(), callers)
			if err != nil {
				t.Fatal(err)
			}
			defer audience.Close()
			for viewer := range callers.Viewers {
				if _, err := service.Increase(t.Context(), offer.Room, map[string]int64{"gifts": 100, "likes": 1}); err != nil {
					t.Fatal(err)
				}
				likes++
				if !room.Polls {
					if outcome, _, err := audience.Tap(viewer); outcome != offer.Done {
						t.Fatal(err)
					}
					likes++
				}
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

// A part that the rules refuse would cost the nodes nothing.
func TestPageGetsAllPartsAndCountsAsOneWatcher(t *testing.T) {
	need.Slow(t)
	callers, _ := startRoomNode(t, 1)
	callers.Viewers = 1
	var first string
	keepFirstMessage := func(a *roomAudience) door {
		open := socketDoor("query", roomPage())(a)
		return func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error) {
			stream, err := open(ctx, viewer, attempt)
			if err == nil {
				first = string(stream.(*socket).message)
			}
			return stream, err
		}
	}
	audience, err := subscribeBy(keepFirstMessage)(t.Context(), callers)
	if err != nil {
		t.Fatal(err)
	}
	audience.Close()
	if strings.Count(first, `{"group":`) != 5 || strings.Contains(first, `"error"`) {
		t.Errorf("got %s, want five results", first)
	}
}

// startRoomNode starts a node that requires tokens. It returns three viewers, and a service's client.
func startRoomNode(t *testing.T, maxWatchers int) (offer.Callers, *client.Client) {
	secret := filepath.Join(t.TempDir(), "secret")
	rules := filepath.Join(t.TempDir(), "rules.yaml")
	if err := errors.Join(os.WriteFile(secret, []byte(pageSecret), 0o600), os.WriteFile(rules, surge.Rules(offer.Contribute), 0o600)); err != nil {
		t.Fatal(err)
	}
	node := servertest.Start(t, func(c *tallyserver.Config) {
		c.Identity, c.JWTSecretFile = tallyserver.IdentityJWT, secret
		c.CORSOrigins = []string{offer.Origin}
		c.UserRulesFile, c.SocketRequests, c.MaxWatchers = rules, true, maxWatchers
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
	addr := strings.TrimPrefix(node.URL(), "http://")
	return offer.Callers{Addrs: []string{addr}, Patience: time.Minute, Viewers: 3, SecretFile: secret}, service
}
