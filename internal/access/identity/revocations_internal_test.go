package identity

import (
	"maps"
	"strings"
	"testing"
	"time"
)

func TestParseRevocations(t *testing.T) {
	at := time.Date(2030, 1, 1, 14, 5, 0, 0, time.UTC)
	for text, want := range map[string]Revocations{
		"":                                    {},
		"# nobody\n":                          {},
		"\ufeffann: 2030-01-01T14:05:00Z\r\n": {"ann": at},
		"ann: 2030-01-01 15:05:00+01:00\n'bob': '2030-01-01T14:05Z'": {"ann": at, "bob": at},
		"ann: 2030-01-01T14:05:00Z\nann: 2020-01-01T00:00:00Z":       {"ann": at},
		"ann: Tue Jan  1 14:05:00 UTC 2030":                          {"ann": at},
		"007: 2030-01-01T14:05:00Z\nguest:A: 2030-01-01T14:05:00Z\n": {"007": at, "guest:A": at},
	} {
		got, err := parseRevocations([]byte(text))
		if err != nil || !maps.EqualFunc(got, want, time.Time.Equal) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"ann":                      "line 1: each line must have a user and a time",
		"- ann: 2030-01-01T14:05Z": "line 1: each line must have a user and a time",
		"\nann:":                   "line 2: want a time with its zone",
		"ann: 2030-01-01T14:05:00": "line 1: want a time with its zone",
		"'': 2030-01-01T14:05:00Z": "line 1: the user is missing",
	} {
		if _, err := parseRevocations([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestRevocationIncludesItsSecondAndTokensWithoutATime(t *testing.T) {
	at := time.Unix(1000, 0)
	revoked := Revocations{"ann": at}
	for issued, refused := range map[time.Time]bool{{}: true, at.Add(-time.Second): true, at: true, at.Add(time.Second): false} {
		if (revoked.check("ann", issued) != nil) != refused || revoked.check("bob", issued) != nil {
			t.Errorf("a token of %v: want refused %t for ann, and never for bob", issued, refused)
		}
	}
}

func TestGuestsCanBeRevoked(t *testing.T) {
	secret, err := NewSecret([]byte(strings.Repeat("s", SecretBytesMin)))
	if err != nil {
		t.Fatal(err)
	}
	revoked := Revocations{}
	verifier, err := NewVerifier(Config{GuestSecret: &secret, Revoked: revoked})
	if err != nil {
		t.Fatal(err)
	}
	guest, token, err := verifier.SignGuest("")
	if err != nil {
		t.Fatal(err)
	}
	for until, refused := range map[time.Time]bool{time.Now().Add(-24 * time.Hour): false, time.Now(): true} {
		revoked[guest] = until
		if _, err := verifier.Verify(token); (err != nil) != refused {
			t.Errorf("revoked until %v: %v", until, err)
		}
	}
}

func FuzzParseRevocations(f *testing.F) {
	f.Add([]byte("ann: &t 2030-01-01T14:05:00Z\nbob: *t\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		revoked, err := parseRevocations(data)
		if _, anonymous := revoked[""]; anonymous || (err == nil) == (revoked == nil) {
			t.Errorf("got %v, %v", revoked, err)
		}
	})
}
