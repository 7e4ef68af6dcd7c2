package need_test

import (
	"runtime"
	"slices"
	"sync"
	"testing"

	"tally/internal/testkit/need"
)

// ending records how a test ends.
type ending struct {
	testing.TB
	how string
}

func (e *ending) Fatalf(string, ...any) { e.how = "failed"; runtime.Goexit() }
func (e *ending) Skip(...any)           { e.how = "skipped"; runtime.Goexit() }
func (e *ending) Skipf(string, ...any)  { e.how = "skipped"; runtime.Goexit() }

func TestOnlyTheTierDecidesWhetherATestRuns(t *testing.T) {
	t.Setenv("CI", "true")
	for _, c := range []struct{ tier, program, want string }{
		{"", "sh", "skipped"}, {"", "no-such-program", "skipped"}, {"all", "sh", ""}, {"all", "no-such-program", "failed"},
	} {
		t.Setenv("TEST_TIER", c.tier)
		test := &ending{TB: t}
		var running sync.WaitGroup
		running.Go(func() { need.Program(test, c.program) })
		running.Wait()
		if test.how != c.want {
			t.Errorf("%+v: got %q", c, test.how)
		}
	}
}

func TestTheTierDecidesHowMuchATestTries(t *testing.T) {
	for tier, want := range map[string]int{"": 3, "all": 100} {
		t.Setenv("TEST_TIER", tier)
		if got := need.ByTier(3, 100); got != want {
			t.Errorf("tier %q: got %d, want %d", tier, got, want)
		}
	}
}

func TestSeedsAreFixedUnlessOneIsGiven(t *testing.T) {
	for given, want := range map[string][]uint64{"": {0, 1}, "70": {70, 71}} {
		t.Setenv("TEST_SEED", given)
		if got := need.Seeds(t, 2); !slices.Equal(got, want) {
			t.Errorf("TEST_SEED=%s: got %v, want %v", given, got, want)
		}
	}
}
