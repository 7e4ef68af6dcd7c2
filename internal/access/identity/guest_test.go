package identity_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
	"tally/internal/access/identity"
)

const visitorRules = `
- {who: [anyone], groups: [public], may: [read]}
- {who: [guests], groups: [guests, "own:{sub}"], may: [read]}
- {who: [users], groups: [users], may: [read]}
- {groups: [default], may: [read]}
- {groups: [claps], may: [read, increase], max: 2}
- {who: [guests], groups: [claps], may: [read, increase], max: 1}
`

// withGuests returns a verifier that has the same secret for guests and for other tokens.
func withGuests(t *testing.T, rules string, clock func() time.Time) *identity.Verifier {
	t.Helper()
	parsed, err := identity.ParseRules([]byte(rules))
	if err != nil {
		t.Fatal(err)
	}
	return verifier(t, identity.Config{Keys: []identity.Key{secret(t)}, GuestSecret: new(secret(t)), Rules: parsed, Now: clock})
}

func newGuest(t *testing.T, v *identity.Verifier) (user, token string) {
	t.Helper()
	user, token, err := v.SignGuest("")
	if err != nil || !identity.IsGuestName(user) {
		t.Fatal(user, err)
	}
	return user, token
}

func wantUnauthenticated(t *testing.T, v *identity.Verifier, why string, authorization ...string) {
	t.Helper()
	p, err := v.Authenticate(http.Header{"Authorization": authorization})
	if refusal, ok := errors.AsType[*counter.Error](err); !ok || refusal.Code != counter.Unauthenticated || !strings.Contains(refusal.Detail, why) || p.Role != "" {
		t.Errorf("%q: got %+v, %v; want a refusal with %q", authorization, p, err, why)
	}
}

func TestRulesSayWhoMay(t *testing.T) {
	v := withGuests(t, visitorRules, nil)
	guest, token := newGuest(t, v)
	for want, authorization := range map[string][]string{
		"public":                     nil,
		"public guests own:" + guest: {"Bearer " + token},
		"public users default":       {"Bearer " + hs256(t, claims(nil))},
	} {
		p, err := v.Authenticate(http.Header{"Authorization": authorization})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, group := range []string{"public", "guests", "users", "default", "own:", "own:ann", "own:" + guest} {
			if err := p.CheckGroup(identity.Read, group); err == nil {
				got = append(got, group)
			} else if (err.Code == counter.Unauthenticated) != (authorization == nil) {
				t.Errorf("%q for %s: %v", p.User, group, err)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q reads %v, want %s", p.User, got, want)
		}
		// Rules for different callers can have different limits.
		for amount, allowed := range map[int64]bool{1: p.User != "", 2: p.User == "ann"} {
			if err := p.CheckOperation(new(change(counter.Increase, "claps", "k", amount))); (err == nil) != allowed {
				t.Errorf("%q claps %d times: %v", p.User, amount, err)
			}
		}
	}
}

func TestBadCredentialsAreNotAnonymous(t *testing.T) {
	v := withGuests(t, visitorRules, nil)
	_, token := newGuest(t, v)
	for _, authorization := range []string{"", "Bearer", "Bearer undefined", "Basic " + token, "Bearer " + token + "A", "Bearer " + hs256(t, claims(jwt.MapClaims{"exp": 1}))} {
		wantUnauthenticated(t, v, "", authorization)
	}
	wantUnauthenticated(t, withGuests(t, `- {who: [guests], groups: [g], may: [read]}`, nil), "who: [anyone]")
}

func TestGuestTokensExpireUnlessRenewed(t *testing.T) {
	at := func(age time.Duration) *identity.Verifier {
		return withGuests(t, visitorRules, func() time.Time { return now.Add(age) })
	}
	guest, first := newGuest(t, at(0))
	if other, _ := newGuest(t, at(0)); other == guest {
		t.Errorf("two guests are %s", guest)
	}
	_, second, err := at(time.Hour).SignGuest(guest)
	if err != nil {
		t.Fatal(err)
	}
	for age, token := range map[time.Duration]string{-time.Minute: first, identity.GuestLifetime - time.Second: first, identity.GuestLifetime: second} {
		if p, err := at(age).Verify(token); err != nil || p.User != guest || !p.Limited || !p.IsVisitor() || p.IsAnonymous() {
			t.Errorf("after %v: %+v, %v", age, p, err)
		}
	}
	wantUnauthenticated(t, at(identity.GuestLifetime), "expired", "Bearer "+first)
}

func TestGuestsAndOthersCannotPassAsEachOther(t *testing.T) {
	v, noGuests := withGuests(t, visitorRules, nil), verifier(t, identity.Config{Keys: []identity.Key{secret(t)}})
	guest, token := newGuest(t, v)
	wantUnauthenticated(t, noGuests, "not signed with an accepted key", "Bearer "+token)
	for _, role := range identity.Roles() {
		named := hs256(t, claims(jwt.MapClaims{"sub": guest, "role": role}))
		for range 2 { // the second time from the cache
			wantUnauthenticated(t, v, "name of a guest", "Bearer "+named)
		}
		if _, err := noGuests.Verify(named); err != nil {
			t.Errorf("without guests, no name is reserved: %v", err)
		}
	}
	if p, err := v.Verify(hs256(t, claims(jwt.MapClaims{"sub": "guest:42"}))); err != nil || p.IsVisitor() {
		t.Errorf("an application's own guest: %+v, %v", p, err)
	}

	// Even the key of guests gives neither a role nor another name.
	mac := hmac.New(sha256.New, []byte(secretText))
	mac.Write([]byte("tally guests"))
	forge := func(user string) string {
		return signed(t, jwt.SigningMethodHS256, mac.Sum(nil), nil, claims(jwt.MapClaims{"sub": user, "role": "admin"}))
	}
	if p, err := v.Verify(forge(guest)); err != nil || p.Role != identity.RoleUser || !p.UnderRules() {
		t.Errorf("got %+v, %v", p, err)
	}
	wantUnauthenticated(t, v, "not signed with an accepted key", "Bearer "+forge("ann"))
}

func TestUsersOfAProviderAreNoGuests(t *testing.T) {
	key := ecPair(t)
	v := (&issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("k", "ES256", key)}}).start(t, identity.ProviderConfig{})
	guest, token := newGuest(t, v)
	if !wantAccepted(t, v, token).IsVisitor() || wantAccepted(t, v, issued(t, "k", key, nil)).IsVisitor() {
		t.Error("a guest and a user are mixed up")
	}
	wantUnauthenticated(t, v, "name of a guest", "Bearer "+issued(t, "k", key, jwt.MapClaims{"sub": guest}))
}

func TestOnlyGuests(t *testing.T) {
	v := verifier(t, identity.Config{GuestSecret: new(secret(t))})
	wantUnauthenticated(t, v, "--jwt-secret-file", "Bearer "+hs256(t, claims(jwt.MapClaims{"role": "admin"})))
	wantUnauthenticated(t, v, "send a token")
	_, token := newGuest(t, v)
	if p, err := v.Verify(token); err != nil || p.CheckGroup(identity.Read, "g") == nil {
		t.Errorf("without rules, a guest must be refused everything: %+v, %v", p, err)
	}
}
