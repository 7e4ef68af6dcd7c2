package identity_test

import (
	"runtime"
	"strings"
	"testing"

	"tally/identity"
	"tally/internal/await"
)

// Other goroutines, such as Raft's, must run between the verifications.
func TestForgedTokensTakeTurns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	key, err := identity.NewSecret([]byte(strings.Repeat("s", identity.SecretBytesMin)))
	if err != nil {
		t.Fatal(err)
	}
	v, err := identity.NewVerifier(identity.Config{Keys: []identity.Key{key}})
	if err != nil {
		t.Fatal(err)
	}
	if rounds := await.Rounds(200, func(int) { _, _ = v.Verify("e30.e30.AA") }); rounds < 50 {
		t.Errorf("others ran %d times during 200 verifications", rounds)
	}
}
