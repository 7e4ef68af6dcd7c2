package identity_test

import (
	"context"
	"crypto"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
	"tally/internal/access/identity"
)

const testIssuer = "https://id.example"

// issuer is a provider in memory. It is the transport of the node, so no request leaves the test.
type issuer struct {
	name  string
	delay time.Duration // of each reply, in virtual time

	mu       sync.Mutex
	keys     []jose.JSONWebKey
	fault    http.HandlerFunc // answers instead, unless nil
	requests int
	changes  int
	failure  error // of the last fetch
}

func (s *issuer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	s.requests++
	fault, keys := s.fault, s.keys
	s.mu.Unlock()
	time.Sleep(s.delay)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	var err error
	switch {
	case fault != nil:
		fault(w, r)
		err = r.Context().Err()
	case r.URL.String() == strings.TrimSuffix(s.name, "/")+"/.well-known/openid-configuration":
		err = json.NewEncoder(w).Encode(map[string]string{"issuer": s.name, "jwks_uri": "https://keys.example/set"})
	case r.URL.String() == "https://keys.example/set":
		err = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: keys})
	default:
		w.WriteHeader(http.StatusNotFound)
	}
	if err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (s *issuer) with(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// want checks the numbers of requests and of changes of the keys so far.
func (s *issuer) want(t *testing.T, requests, changes int) {
	t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests != requests || s.changes != changes {
		t.Fatalf("%d requests and %d changes, want %d and %d", s.requests, s.changes, requests, changes)
	}
}

// start runs a provider until the test ends, and returns a verifier that also has the secret, and guests.
func (s *issuer) start(t testing.TB, config identity.ProviderConfig) *identity.Verifier {
	t.Helper()
	config.Transport = s
	config.Fetched = func(changed bool, err error) {
		s.with(func() {
			if s.failure = err; changed {
				s.changes++
			}
		})
	}
	if config.Issuer == "" {
		config.Issuer, config.Audience = testIssuer, "tally"
	}
	provider, err := identity.NewProvider(config)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	running.Go(func() { provider.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	return verifier(t, identity.Config{Keys: []identity.Key{secret(t)}, Provider: provider, GuestSecret: new(secret(t))})
}

func webKey(id, algorithm string, p pair) jose.JSONWebKey {
	return jose.JSONWebKey{KeyID: id, Algorithm: algorithm, Use: "sig", Key: p.private.(crypto.Signer).Public()}
}

// issued returns a token of testIssuer.
func issued(t testing.TB, id string, p pair, changes jwt.MapClaims) string {
	t.Helper()
	c := claims(changes)
	for name, value := range map[string]string{"iss": testIssuer, "aud": "tally"} {
		if _, changed := changes[name]; !changed {
			c[name] = value
		}
	}
	return signed(t, p.signingMethod, p.private, map[string]any{"kid": id}, c)
}

func wantAccepted(t *testing.T, v *identity.Verifier, token string) identity.Principal {
	t.Helper()
	p, err := v.Verify(token)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// The tokens have the claims that the documentation of each provider describes, with made-up values.
func TestTokensOfProviders(t *testing.T) {
	rsa, ec := rsaPair(t), ecPair(t)
	for _, c := range []struct {
		name, issuer, audience, roleClaim string
		key                               pair
		claims                            string
	}{
		{"Supabase", "https://project.supabase.example/auth/v1", "authenticated", "app_metadata.tally_role", ec,
			`{"aud":"authenticated","sub":"6f1c2a52-0b0e-4a53-9d5e-3c1f7e9a8b01","role":"authenticated","aal":"aal1","amr":[{"method":"password","timestamp":1}],
			"session_id":"s","email":"","phone":"","is_anonymous":false,"user_metadata":{"tally_role":"admin"},"app_metadata":{"provider":"email","tally_role":"service"}}`},
		{"Auth0", "https://tenant.auth0.example/", "https://tally.example", "https://tally.example/roles", rsa,
			`{"aud":["https://tally.example","https://tenant.auth0.example/userinfo"],"sub":"auth0|123","azp":"c","scope":"openid profile","https://tally.example/roles":["editor","service"]}`},
		{"Firebase", "https://securetoken.example/project", "project", "tallyRole", rsa,
			`{"aud":"project","sub":"Zx81","user_id":"Zx81","auth_time":1,"firebase":{"identities":{},"sign_in_provider":"password"},"role":"admin","tallyRole":"service"}`},
		{"Clerk", "https://app.clerk.example", "tally", "metadata.role", rsa,
			`{"aud":"tally","sub":"user_2a","azp":"http://localhost:3000","sid":"sess_1","v":2,"fva":[7,-1],"nbf":1,"o":{"id":"org_1","rol":"admin"},"metadata":{"role":"service"}}`},
		{"Keycloak", "https://keycloak.example/realms/app", "tally", "resource_access.tally.roles", rsa,
			`{"aud":["tally","account"],"sub":"f:1:ann","typ":"Bearer","azp":"page","groups":["/staff"],"realm_access":{"roles":["admin"]},"resource_access":{"tally":{"roles":["service"]}}}`},
		{"Entra ID", "https://login.entra.example/tenant/v2.0", "7d0c1b9e-52a1-4c1e-8f55-0a6b3f2d9c11", "roles", rsa,
			`{"aud":"7d0c1b9e-52a1-4c1e-8f55-0a6b3f2d9c11","sub":"Qk3-x_9","azp":"page","oid":"o","tid":"tenant","scp":"count","roles":["service"],"ver":"2.0"}`},
		{"claims of other types", testIssuer, "tally", "https://tally.example/claims.v1.role", ec,
			`{"aud":"tally","sub":"ann","role":["admin"],"groups":null,"may":7,"https://tally.example/claims":{"v1":{"role":"service"}}}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			content := claims(jwt.MapClaims{"iss": c.issuer})
			if err := json.Unmarshal([]byte(c.claims), &content); err != nil {
				t.Fatal(err)
			}
			token := signed(t, c.key.signingMethod, c.key.private, map[string]any{"kid": "1"}, content)
			s := &issuer{name: c.issuer, keys: []jose.JSONWebKey{webKey("1", c.key.signingMethod.Alg(), c.key)}}

			p := wantAccepted(t, s.start(t, identity.ProviderConfig{Issuer: c.issuer, Audience: c.audience}), token)
			if p.User != content["sub"] || p.Role != identity.RoleUser || !p.Limited {
				t.Errorf("got %+v, want a user", p)
			}
			for _, verb := range identity.Verbs() {
				if p.CheckGroup(verb, "g") == nil {
					t.Errorf("without rules, the token may %s", verb)
				}
			}
			p = wantAccepted(t, s.start(t, identity.ProviderConfig{Issuer: c.issuer, Audience: c.audience, RoleClaim: c.roleClaim, UserPrefix: "id:"}), token)
			if p.User != fmt.Sprint("id:", content["sub"]) || p.Role != identity.RoleService || p.Limited || p.CheckGroup(identity.Set, "g") != nil {
				t.Errorf("with a claim for the role: got %+v, want a service", p)
			}
		})
	}
}

func TestNamedClaimsNarrow(t *testing.T) {
	ec := ecPair(t)
	s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("1", "", ec)}}
	v := s.start(t, identity.ProviderConfig{RoleClaim: "r", GroupsClaim: "app.groups", MayClaim: "scope"})
	groups := func(value any) map[string]any { return map[string]any{"groups": value} }
	for _, c := range []struct {
		app, scope any
		allowed    bool
	}{
		{groups([]string{"of:{sub}"}), "openid read", true},
		{groups("of:*"), []string{"read", "post"}, true},
		{groups([]string{"other"}), "read", false},
		{groups("*"), "openid watch", false},
		{groups("*"), "", false},
		{groups("*"), nil, false},
		{groups(nil), "read", false},
		{"no object", "read", false},
		{nil, "read", false},
	} {
		p := wantAccepted(t, v, issued(t, "1", ec, jwt.MapClaims{"r": "service", "app": c.app, "scope": c.scope}))
		if err := p.CheckGroup(identity.Read, "of:ann"); (err == nil) != c.allowed {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	wantRefused(t, v, issued(t, "1", ec, jwt.MapClaims{"app": groups(7)}), "not a list of text")
	wantRefused(t, v, issued(t, "1", ec, jwt.MapClaims{"scope": []int{7}}), "not a list of text")
}

func TestRequiredClaims(t *testing.T) {
	ec := ecPair(t)
	s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("1", "", ec)}}
	for _, c := range []struct{ require, claims, lacking string }{
		{"sts=active", `{"sts":"active"}`, ""},
		{"sts=active", `{"sts":"pending"}`, "sts"},
		{"sts=active", `{"sts":"Active"}`, "sts"},
		{"sts=active", `{"sts":"not active"}`, "sts"},
		{"sts=active", `{"STS":"active"}`, "sts"},
		{"sts=active", `{"sts":null}`, "sts"},
		{"sts=active", `{"sts":{"active":true}}`, "sts"},
		{"sts=active sts=", `{}`, ""},
		{"sts=active sts=", `{"sts":null}`, ""},
		{"sts=active sts=", `{"sts":"pending"}`, "sts"},
		{"azp=https://a.example aal=aal2 azp=https://b.example/?c=d", `{"azp":"https://b.example/?c=d","aal":"aal2"}`, ""},
		{"azp=https://a.example aal=aal2", `{"azp":"https://a.example","aal":"aal1"}`, "aal"},
		{"azp=https://a.example aal=aal2", `{"azp":"aal2","aal":"aal2"}`, "azp"},
		{"is_anonymous=false v=2", `{"is_anonymous":false,"v":2}`, ""},
		{"is_anonymous=false", `{"is_anonymous":true}`, "is_anonymous"},
		{"is_anonymous=false", `{}`, "is_anonymous"},
		{"amr=mfa", `{"amr":["pwd","mfa"]}`, ""},
		{"amr=mfa", `{"amr":[]}`, "amr"},
		{"scope=count scp=count", `{"scope":"openid count","scp":"count other"}`, ""},
		{"scope=count", `{"scope":"account"}`, "scope"},
		{"firebase.sign_in_provider=password", `{"firebase":{"sign_in_provider":"password"}}`, ""},
		{"firebase.sign_in_provider=password", `{"firebase":{"sign_in_provider":"anonymous"}}`, "firebase.sign_in_provider"},
	} {
		t.Run(c.require+" "+c.claims, func(t *testing.T) {
			var content jwt.MapClaims
			if err := json.Unmarshal([]byte(c.claims), &content); err != nil {
				t.Fatal(err)
			}
			maps.Copy(content, claims(jwt.MapClaims{"iss": testIssuer, "aud": "tally"}))
			token := signed(t, ec.signingMethod, ec.private, map[string]any{"kid": "1"}, content)
			v := s.start(t, identity.ProviderConfig{Require: strings.Fields(c.require)})
			if c.lacking == "" {
				wantAccepted(t, v, token)
			} else {
				wantRefused(t, v, token, c.lacking+" in the token lacks")
			}
			wantAccepted(t, v, hs256(t, claims(nil))) // Tally's own
		})
	}
	for _, setting := range []string{"", "aal", "=aal2", "aal =aal2"} {
		_, err := identity.NewProvider(identity.ProviderConfig{Issuer: testIssuer, Audience: "tally", Require: []string{setting}})
		wantKeyError(t, err, "is not CLAIM=VALUE")
	}
}

// Entra ID puts the IDs of up to 200 groups into a token.
func TestTokensWithManyGroups(t *testing.T) {
	rsa := rsaPair(t)
	s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("1", "RS256", rsa)}}
	v := s.start(t, identity.ProviderConfig{})
	withGroups := func(count int) string {
		groups := make([]string, count)
		for i := range groups {
			groups[i] = fmt.Sprintf("%08x-52a1-4c1e-8f55-0a6b3f2d9c11", i)
		}
		return issued(t, "1", rsa, jwt.MapClaims{"groups": groups, "others": strings.Repeat("x", 2000)})
	}
	wantAccepted(t, v, withGroups(200))
	wantRefused(t, v, withGroups(300), "at most 16384")
}

// The access tokens of Cognito have client_id, and its ID tokens have aud.
func TestAudienceInAnotherClaim(t *testing.T) {
	rsa := rsaPair(t)
	s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("1", "RS256", rsa)}}
	v := s.start(t, identity.ProviderConfig{AudienceClaim: "client_id", RoleClaim: "cognito:groups"})
	access := issued(t, "1", rsa, jwt.MapClaims{"aud": nil, "client_id": "tally", "token_use": "access", "cognito:groups": []string{"service"}})
	if p := wantAccepted(t, v, access); p.Role != identity.RoleService {
		t.Errorf("got %+v, want a service", p)
	}
	wantRefused(t, v, issued(t, "1", rsa, jwt.MapClaims{"token_use": "id"}), "this audience (client_id)")
	wantRefused(t, v, issued(t, "1", rsa, jwt.MapClaims{"client_id": "other"}), "this audience (client_id)")
	wantRefused(t, v, issued(t, "1", rsa, jwt.MapClaims{"client_id": "tally", "exp": now.Unix()}), "expired")
	wantRefused(t, s.start(t, identity.ProviderConfig{}), access, "this audience (aud)")
}

func TestClaimsOfTheWrongTypeWithAProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, other := ecPair(t), ed25519Pair(t)
		s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("a", "ES256", key)}}
		v := s.start(t, identity.ProviderConfig{})
		synctest.Wait()
		// In these tokens, exp comes before iss, and sub after it.
		wantRefused(t, v, issued(t, "a", key, jwt.MapClaims{"sub": 7}), "(sub) has the wrong type")
		wantRefused(t, v, issued(t, "a", key, jwt.MapClaims{"exp": "soon"}), "(exp) has the wrong type")
		wantRefused(t, v, hs256(t, claims(jwt.MapClaims{"sub": 7})), "(sub) has the wrong type")
		wantRefused(t, v, issued(t, "a", other, jwt.MapClaims{"sub": 7}), unreadable)
		wantRefused(t, v, issued(t, "a", other, jwt.MapClaims{"exp": "soon"}), "not valid with a key of this cluster")
	})
}

func TestAlgorithmsOfAProvider(t *testing.T) {
	rsa, ec, ed := rsaPair(t), ecPair(t), ed25519Pair(t)
	s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{
		webKey("any", "", rsa), webKey("rs", "RS256", rsa), webKey("ps", "PS256", rsa), webKey("ec", "ES256", ec), webKey("ed", "Ed25519", ed),
		{KeyID: "secret", Key: []byte(secretText)},
	}}
	v := s.start(t, identity.ProviderConfig{})
	c := claims(jwt.MapClaims{"iss": testIssuer, "aud": "tally"})
	pss := pair{private: rsa.private, signingMethod: jwt.SigningMethodPS256}
	for _, token := range []string{
		issued(t, "any", rsa, nil), issued(t, "any", pss, nil), issued(t, "rs", rsa, nil), issued(t, "ps", pss, nil), issued(t, "ec", ec, nil), issued(t, "ed", ed, nil), issued(t, "", ec, nil),
		signed(t, ed.signingMethod, ed.private, map[string]any{"kid": "ed", "alg": "Ed25519"}, c),
	} {
		wantAccepted(t, v, token)
	}
	for _, r := range []refusal{
		{"PS256 with a key for RS256", issued(t, "rs", pss, nil), notSigned},
		{"another key", issued(t, "ec", ecPair(t), nil), notSigned},
		{"the secret of the node", signed(t, jwt.SigningMethodHS256, []byte(secretText), map[string]any{"kid": "secret"}, c), notSigned},
		{"unsigned", signed(t, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, nil, c), notSigned},
		{"another issuer", issued(t, "ec", ec, jwt.MapClaims{"iss": testIssuer + "/"}), "not from the issuer"},
		{"no issuer", issued(t, "ec", ec, jwt.MapClaims{"iss": nil, "aud": nil}), "not from the issuer"},
		{"another audience", issued(t, "ec", ec, jwt.MapClaims{"aud": "chat"}), "this audience"},
		{"no audience", issued(t, "ec", ec, jwt.MapClaims{"aud": nil}), "this audience"},
		{"expired", issued(t, "ec", ec, jwt.MapClaims{"exp": now.Unix()}), "expired"},
		{"no user", issued(t, "ec", ec, jwt.MapClaims{"sub": nil}), "has no user"},
	} {
		t.Run(r.name, func(t *testing.T) { wantRefused(t, v, r.token, r.detail) })
	}
	if p := wantAccepted(t, v, hs256(t, claims(jwt.MapClaims{"role": "admin"}))); p.Role != identity.RoleAdmin || p.OfProvider {
		t.Errorf("Tally's own token: got %+v", p)
	}
}

// pass lets virtual time pass.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestKeysRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second, third := ecPair(t), ecPair(t), ecPair(t)
		s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("1", "", first)}}
		v := s.start(t, identity.ProviderConfig{})
		old := issued(t, "1", first, nil)
		wantAccepted(t, v, old)
		s.want(t, 2, 1) // discovery and keys

		s.with(func() { s.keys = append(s.keys, webKey("2", "", second)) })
		var callers sync.WaitGroup
		for i := range 20 {
			token := issued(t, "2", second, jwt.MapClaims{"jti": fmt.Sprint(i)})
			callers.Go(func() {
				if _, err := v.Verify(token); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		s.want(t, 3, 2)

		s.with(func() { s.keys = append(s.keys, webKey("3", "", third)) })
		for i := range 29 {
			pass(time.Second)
			wantRefused(t, v, issued(t, fmt.Sprint("unknown", i), third, nil), notSigned)
		}
		s.want(t, 3, 2)
		pass(time.Second)
		wantAccepted(t, v, issued(t, "3", third, nil))
		s.want(t, 4, 3)

		// Another order is no change. A removed key ends its tokens, also those in the cache.
		s.with(func() { s.keys = []jose.JSONWebKey{s.keys[2], s.keys[1], s.keys[0]} })
		pass(identity.RefreshInterval)
		s.want(t, 5, 3)
		wantAccepted(t, v, old)
		s.with(func() { s.keys = s.keys[:2] })
		pass(identity.RefreshInterval)
		s.want(t, 6, 4)
		wantRefused(t, v, old, notSigned)
	})
}

func TestLastKeyIsWithdrawn(t *testing.T) {
	for reply, withdraws := range map[string]bool{
		`{"keys":[]}`:   true,
		`{"keys":null}`: true,
		`{"keys":[{"kty":"EC","crv":"secp256k1","alg":"ES256K"}]}`: true,
		`{"keys":[{"kty":"RSA","n":"AQAB"}]}`:                      true,
		`{"error":"try again"}`:                                    false,
		`{"keys":"later"}`:                                         false,
		`{"keys":[`:                                                false,
		`null`:                                                     false,
	} {
		t.Run(reply, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ec := ecPair(t)
				s := &issuer{keys: []jose.JSONWebKey{webKey("1", "", ec)}}
				v := s.start(t, identity.ProviderConfig{KeysURL: "https://keys.example/set"})
				token := issued(t, "1", ec, nil)
				wantAccepted(t, v, token)

				s.with(func() { s.fault = func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, reply) } })
				pass(identity.RefreshInterval + identity.RetryInterval)
				s.with(func() {
					if s.failure == nil {
						t.Error("the fetch is not reported as a failure")
					}
				})
				if !withdraws {
					s.want(t, 3, 1)
					wantAccepted(t, v, token)
					return
				}
				s.want(t, 3, 2)
				if _, err := v.Verify(token); !errors.Is(err, counter.Overloaded) {
					t.Errorf("without keys: got %v", err)
				}
				s.with(func() { s.fault = nil })
				pass(identity.RetryInterval)
				wantAccepted(t, v, token)
			})
		})
	}
}

func TestDiscoveryAndKeysHaveTheirOwnTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ec := ecPair(t)
		s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("1", "", ec)}, delay: identity.FetchTimeout - time.Millisecond}
		v := s.start(t, identity.ProviderConfig{})
		token, began := issued(t, "1", ec, nil), time.Now()
		if _, err := v.Verify(token); !errors.Is(err, counter.Overloaded) || time.Since(began) != identity.FetchTimeout {
			t.Errorf("during the fetch: got %v after %v", err, time.Since(began))
		}
		wantAccepted(t, v, token)
		s.want(t, 2, 1)
	})
}

func TestProviderIsDown(t *testing.T) {
	reply := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) }
	}
	redirect := func(to string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, to, http.StatusFound) }
	}
	document := `{"issuer":%q,"jwks_uri":%q}`
	for reason, fault := range map[string]http.HandlerFunc{
		"deadline exceeded":                  func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"status 503":                         func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"names no jwks_uri":                  reply("<html>"),
		"larger than":                        reply(strings.Repeat(" ", identity.FileBytesMax+1)),
		`itself "https://id.example/"`:       reply(fmt.Sprintf(document, testIssuer+"/", "https://keys.example/set")),
		"has no key":                         reply(fmt.Sprintf(document, testIssuer, "https://keys.example/set")),
		`"http://127.0.0.1/keys" must begin`: reply(fmt.Sprintf(document, testIssuer, "http://127.0.0.1/keys")),
		`"http://id.example/" must begin`:    redirect("http://id.example/"),
		"too many redirects":                 redirect(testIssuer),
	} {
		t.Run(reason, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ec := ecPair(t)
				s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("1", "", ec)}, fault: fault}
				v := s.start(t, identity.ProviderConfig{})
				began := time.Now()
				if wantAccepted(t, v, hs256(t, claims(nil))); time.Since(began) > 0 {
					t.Error("Tally's own token has waited for the provider")
				}
				if _, err := v.Verify(issued(t, "1", ec, nil)); !errors.Is(err, counter.Overloaded) || time.Since(began) > identity.FetchTimeout {
					t.Errorf("without keys: got %v after %v", err, time.Since(began))
				}
				synctest.Wait()
				s.with(func() {
					if s.fault = nil; !strings.Contains(fmt.Sprint(s.failure), reason) {
						t.Errorf("the fetch failed with %v", s.failure)
					}
				})
				pass(identity.RetryInterval)
				s.with(func() { s.fault = fault })
				pass(2 * identity.RefreshInterval)
				wantAccepted(t, v, issued(t, "1", ec, nil))
				wantRefused(t, v, issued(t, "2", ec, nil), notSigned)
			})
		})
	}
}

func TestKeysWithoutDiscovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ec := ecPair(t)
		s := &issuer{keys: []jose.JSONWebKey{webKey("1", "", ec)}}
		v := s.start(t, identity.ProviderConfig{Issuer: "app", Audience: "tally", KeysURL: "https://keys.example/set"})
		wantAccepted(t, v, issued(t, "1", ec, jwt.MapClaims{"iss": "app"}))
		s.want(t, 1, 1)
	})
}

func TestProviderSettings(t *testing.T) {
	for _, c := range []struct{ issuer, audience, keysURL, error string }{
		{"http://127.0.0.1:1", "a", "", ""},
		{"http://[::1]:1/realm", "a", "", ""},
		{"http://localhost", "a", "", ""},
		{"http://id.example", "a", "https://id.example/keys?app=1", ""},
		{testIssuer, "", "", "needs both"},
		{"", "a", testIssuer, "needs both"},
		{"http://id.example", "a", "", "must begin with https"},
		{"http://localhost.example", "a", "", "must begin with https"},
		{"id.example", "a", "", "must begin with https"},
		{testIssuer, "a", "http://id.example/keys", "oidc-keys-url"},
		{testIssuer, "a", "file:///keys", "must begin with https"},
		{"https://ann:password@id.example", "a", "", "not a URL"},
	} {
		_, err := identity.NewProvider(identity.ProviderConfig{Issuer: c.issuer, Audience: c.audience, KeysURL: c.keysURL})
		wantKeyError(t, err, c.error)
	}
}

// Whatever a provider puts into its claims, an accepted token is that of a user unless the named
// claim has another role.
func FuzzProviderClaims(f *testing.F) {
	ed := ed25519Pair(f)
	s := &issuer{name: testIssuer, keys: []jose.JSONWebKey{webKey("1", "", ed)}}
	v := s.start(f, identity.ProviderConfig{RoleClaim: "a.role", GroupsClaim: "a.b.groups", MayClaim: "scope", Require: []string{"sts=active", "sts="}})
	for _, seed := range []string{`"role":"admin"`, `"sts":["active",1]`, `"sts":"pending"`, `"a":{"role":["user"],"b":{"groups":["*"]}},"scope":"read"`, `"a.b":[]`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, members string) {
		head := b64([]byte(`{"alg":"EdDSA","kid":"1"}`)) + "." + b64(fmt.Appendf(nil, `{"iss":%q,"aud":"tally","sub":"ann","exp":4000000000,%s}`, testIssuer, members))
		signature, err := ed.signingMethod.Sign(head, ed.private)
		if err != nil {
			t.Fatal(err)
		}
		p, err := v.Verify(head + "." + b64(signature))
		named := strings.Contains(members, `"a`) || strings.Contains(members, `\`)
		if err == nil && (p.User != "ann" || !p.OfProvider || p.Role != identity.RoleUser && !named) {
			t.Fatalf("got %+v", p)
		}
		var all map[string]any
		if err == nil && json.Unmarshal([]byte("{"+members+"}"), &all) == nil && all["sts"] == "pending" {
			t.Fatal("a pending sign-in is accepted")
		}
	})
}
