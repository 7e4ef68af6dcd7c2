package identity_test

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
)

// acceptingUserSigs returns a verifier that has no key for JSON Web Tokens.
func acceptingUserSigs(t testing.TB, config identity.Config, clock *time.Time) *identity.Verifier {
	t.Helper()
	config.Now = func() time.Time { return *clock }
	var err error
	config.UserSigs, err = identity.NewUserSigVerifier(identity.UserSigConfig{
		Key: secret(t), AppID: appID, Admins: []string{"administrator"}, Now: config.Now,
	})
	if err != nil {
		t.Fatal(err)
	}
	v, err := identity.NewVerifier(config)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func wantTokenRefused(t *testing.T, v *identity.Verifier, token, want string) {
	t.Helper()
	p, err := v.Verify(token)
	if p != (identity.Principal{}) || !errors.Is(err, counter.Unauthenticated) || !strings.Contains(err.Error(), want) {
		t.Errorf("got %+v, %v; want a refusal with %q", p, err, want)
	}
}

func TestUserSigTokenIsAUserUntilItExpires(t *testing.T) {
	for _, user := range []string{"ann", "administrator"} {
		clock := now
		v := acceptingUserSigs(t, identity.Config{}, &clock)
		token := userSig(t, secretText, userSigFields(map[string]any{"TLS.identifier": user}))
		expires := time.Unix(now.Add(59*time.Minute).Unix(), 0)
		want := identity.Principal{User: user, Role: identity.RoleUser, Limited: true, Expires: expires, OfProvider: true}
		for range 2 { // the second answer comes from the cache
			p, err := v.Verify(token)
			if err != nil || exported(p) != want {
				t.Errorf("got %+v, %v; want %+v", p, err, want)
			}
			wantForbidden(t, "without rules", p.CheckGroup(identity.Read, "room"), "no rule allows")
		}
		clock = expires
		wantTokenRefused(t, v, token, "expired")
	}
}

func TestUserSigTokenAtEveryCompressionLevel(t *testing.T) {
	v := acceptingUserSigs(t, identity.Config{}, &now)
	fields := userSigFields(nil)
	userSig(t, secretText, fields) // adds TLS.sig
	for level := range zlib.BestCompression + 1 {
		var compressed bytes.Buffer
		w, err := zlib.NewWriterLevel(&compressed, level)
		if err := errors.Join(err, json.NewEncoder(w).Encode(fields), w.Close()); err != nil {
			t.Fatal(err)
		}
		text := base64.StdEncoding.EncodeToString(compressed.Bytes())
		if _, err := v.Verify(strings.NewReplacer("+", "*", "/", "-", "=", "_").Replace(text)); err != nil {
			t.Errorf("level %d: %v", level, err)
		}
	}
}

func TestUserSigTokenIsRefused(t *testing.T) {
	v := acceptingUserSigs(t, identity.Config{GuestSecret: new(secret(t)), Revoked: identity.Revocations{"eve": now}}, &now)
	for want, changes := range map[string]map[string]any{
		"another key":      {"TLS.sig": "AAAA"},
		"another sdkappid": {"TLS.sdkappid": appID + 1},
		"not valid yet":    {"TLS.time": now.Add(time.Hour).Unix()},
		"no identifier":    {"TLS.identifier": ""},
		"revoked":          {"TLS.identifier": "eve"},
		"name of a guest":  {"TLS.identifier": "guest:" + strings.Repeat("A", 26)},
	} {
		for range 2 {
			wantTokenRefused(t, v, userSig(t, secretText, userSigFields(changes)), want)
		}
	}
}

// TestKeysVerifyOnlyTheirKindOfToken uses the same secret for both kinds.
func TestKeysVerifyOnlyTheirKindOfToken(t *testing.T) {
	v, err := identity.NewVerifier(identity.Config{Keys: []identity.Key{secret(t)}})
	if err != nil {
		t.Fatal(err)
	}
	wantTokenRefused(t, v, userSig(t, secretText, userSigFields(nil)), "--usersig-users")

	token, err := identity.Mint(secret(t), identity.Claims{User: "ann", Issued: now, Expires: now.Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	wantTokenRefused(t, acceptingUserSigs(t, identity.Config{}, &now), token, "--jwt-secret-file")
}
