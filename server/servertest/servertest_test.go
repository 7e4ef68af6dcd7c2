package servertest_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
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
