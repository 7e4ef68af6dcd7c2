package identity_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"tally/internal/access/identity"
)

// asWindowsSaves returns ASCII text with a byte order mark and CRLF, in UTF-8 and UTF-16.
func asWindowsSaves(text string) []string {
	text = strings.ReplaceAll(text, "\n", "\r\n")
	return []string{"\uFEFF" + text, "\xFF\xFE" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"}
}

func accepts(t *testing.T, key identity.Key, token string) bool {
	t.Helper()
	_, err := verifier(t, identity.Config{Keys: []identity.Key{key}}).Authenticate(http.Header{"Authorization": {"Bearer " + token}})
	return err == nil
}

func mint(t *testing.T, key identity.Key) string {
	t.Helper()
	token, err := identity.Mint(key, identity.Claims{User: "ann", Role: identity.RoleUser, Issued: now, Expires: now.Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestByteOrderMarkIsNoPartOfASecret(t *testing.T) {
	for _, saved := range asWindowsSaves(secretText + "\n") {
		key, err := identity.ReadSecret(file(t, 0o600, []byte(saved)))
		if err != nil {
			t.Fatal(err)
		}
		if !accepts(t, secret(t), mint(t, key)) {
			t.Errorf("%q signs with its mark", saved)
		}
		sigs, err := identity.NewUserSigVerifier(identity.UserSigConfig{Key: key, AppID: appID, Admins: []string{"administrator"}, Now: func() time.Time { return now }})
		if err != nil {
			t.Fatal(err)
		}
		for signer, want := range map[string]bool{secretText: true, strings.TrimRight(saved, "\r\n"): true, secretText + "x": false} {
			if got := accepts(t, key, signed(t, jwt.SigningMethodHS256, []byte(signer), nil, claims(nil))); got != want {
				t.Errorf("%q accepts a token of %q: %v", saved, signer, got)
			}
			_, err := sigs.Authenticate(url.Values{"sdkappid": {"1400000000"}, "identifier": {"administrator"}, "usersig": {userSig(t, signer, userSigFields(nil))}})
			if (err == nil) != want {
				t.Errorf("%q and a UserSig of %q: %v", saved, signer, err)
			}
		}
	}
}

func TestSecretsThatKeepAllTheirBytes(t *testing.T) {
	for name, saved := range map[string]string{
		"random bytes that begin like UTF-16": "\xFF\xFE" + secretText + "x",
		"too short without the mark":          "\uFEFF" + secretText[:identity.SecretBytesMin-1],
	} {
		key, err := identity.NewSecret([]byte(saved))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := jwt.Parse(mint(t, key), func(*jwt.Token) (any, error) { return []byte(saved), nil }, jwt.WithoutClaimsValidation()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestKeyFilesAsWindowsSavesThem(t *testing.T) {
	p := ed25519Pair(t)
	for i, saved := range asWindowsSaves(string(p.publicPEM)) {
		public, err := identity.ReadPublicKeys(file(t, 0o600, []byte(saved)))
		if err != nil {
			t.Fatal(err)
		}
		private, err := identity.ReadPrivateKey(file(t, 0o600, []byte(asWindowsSaves(string(p.privatePEM))[i])))
		if err != nil {
			t.Fatal(err)
		}
		if !accepts(t, public[0], mint(t, private)) {
			t.Errorf("%q does not verify", saved)
		}
		if _, err := identity.NewSecret([]byte(saved)); err == nil {
			t.Errorf("the public key %q is accepted as a secret", saved)
		}
	}
}
