package servertest_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"tally/client"
	"tally/counter"
	"tally/server"
	"tally/server/servertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestAdvanceExpiresWhatIsDue(t *testing.T) {
	t.Parallel()
	node := servertest.Start(t)
	tally := node.Client()
	const holds = 1500 // more than one log entry undoes
	errs := make(chan error)
	for i := range holds {
		go func() {
			_, err := tally.Increase(t.Context(), "show", map[string]int64{"taken": 1}, client.Hold(strconv.Itoa(i)), client.TTL(time.Hour))
			errs <- err
		}()
	}
	for range holds {
		if err := <-errs; err != nil {
			t.Error(err)
		}
	}
	for _, want := range []int64{holds, 0} {
		node.Advance(30 * time.Minute)
		if got, err := tally.Counter("show", "taken").Get(t.Context()); err != nil || got != want {
			t.Fatalf("taken is %d (%v), want %d", got, err, want)
		}
	}
}

func TestClientFollowsTheClock(t *testing.T) {
	t.Parallel()
	const month = 31 * 24 * time.Hour
	node := servertest.Start(t)
	tally, began := node.Client(), node.Now()
	for months := range 3 {
		if got := node.Now().Sub(began).Round(time.Hour); got != time.Duration(months)*month {
			t.Errorf("after %d months, the clock has advanced by %v", months, got)
		}
		key := tally.NewIdempotencyKey()
		keyMs, _ := strconv.ParseInt(key[:8]+key[9:13], 16, 64)
		if age := node.Now().Sub(time.UnixMilli(keyMs)); age.Abs() > time.Hour {
			t.Errorf("a new idempotency key is %v old", age)
		}
		if _, err := tally.Increase(t.Context(), "servertest", map[string]int64{"n": 1}, client.IdempotencyKey(key)); err != nil {
			t.Fatal(err)
		}
		node.Advance(month)
	}
	if got, err := tally.Counter("servertest", "n").Get(t.Context()); err != nil || got != 3 {
		t.Errorf("n is %d (%v), want 3", got, err)
	}
}

func TestAdvanceWithAFixedClock(t *testing.T) {
	t.Parallel()
	fixed := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	node := servertest.Start(t, func(c *server.Config) { c.Clock = func() time.Time { return fixed } })
	for range 5 {
		for began := node.Now(); node.Now().Sub(began) < 20*time.Millisecond; {
			if _, err := node.Client().Set(t.Context(), "cart", map[string]int64{"n": 1}, client.TTL(time.Hour)); err != nil {
				t.Fatal(err)
			}
		}
		node.Advance(time.Hour)
		if _, err := node.Client().Counter("cart", "n").Get(t.Context()); !errors.Is(err, counter.CounterNotFound) {
			t.Fatalf("the counter has not expired: %v", err)
		}
	}
}

func TestTokensCauseNoTimeouts(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("secret", 10)), 0o600); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	node := servertest.Start(t, func(c *server.Config) { c.Identity, c.JWTSecretFile = server.IdentityJWT, secret })
	node.Advance(time.Hour)
	if took := time.Since(began); took > 55*time.Second {
		t.Errorf("a step has waited for its timeout: %v", took)
	}
}

func TestSettingsAndClose(t *testing.T) {
	t.Parallel()
	var dir string
	node := servertest.Start(t, func(c *server.Config) { dir, c.RefuseGroups = c.DataDir, []string{"no*"} })
	_, err := node.Client().Increase(t.Context(), "nope", map[string]int64{"n": 1})
	if refusal, ok := errors.AsType[*counter.Error](err); !ok || refusal.Param != "group" {
		t.Errorf("a refused group: %v", err)
	}
	wantPanic(t, "never goes back", func() { node.Advance(-time.Second) })
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	wantRemoved(t, dir)
	wantPanic(t, "shutting down", func() { node.Advance(time.Second) })
}

func TestWrongSetting(t *testing.T) {
	t.Parallel()
	var dir string
	_, err := servertest.Open(func(c *server.Config) { dir, c.HTTPAddr = c.DataDir, "nonsense" })
	if err == nil || !strings.Contains(err.Error(), "want host:port") {
		t.Errorf("Open returned %v", err)
	}
	wantRemoved(t, dir)
}

func wantRemoved(t *testing.T, dir string) {
	t.Helper()
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s was not removed: %v", dir, err)
	}
}

func wantPanic(t *testing.T, text string, call func()) {
	t.Helper()
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, text) {
			t.Errorf("the panic is %q, want one with %q", got, text)
		}
	}()
	call()
}
