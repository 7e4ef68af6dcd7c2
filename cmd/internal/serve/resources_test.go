package serve

import (
	"runtime/metrics"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"tally/internal/testkit/await"
)

const mib = 1 << 20

func TestProcessors(t *testing.T) {
	for _, test := range []struct{ usual, limit, want int }{
		{1, 0, 3}, {2, 0, 4}, {7, 0, 8}, {64, 0, 64}, {2, 1, 2}, {2, 2, 2}, {3, 3, 3}, {2, 4, 4}, {2, 16, 4}, {64, 4, 4},
	} {
		if got := processors(test.usual, test.limit); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}

// TestStateFitsIntoTheMemoryLimit: the default shrinks. A value that somebody has set stays, with a
// warning if it does not fit. A limit without room for the idempotency table gets a warning, too.
func TestStateFitsIntoTheMemoryLimit(t *testing.T) {
	for _, test := range []struct {
		environ      string
		memory, want uint64
		warns        bool
	}{
		{"", 0, 1024 * mib, false},
		{"", 32 * mib, 4 * mib, true},
		{"", 256 * mib, 24 * mib, true},
		{"", 512 * mib, 56 * mib, false},
		{"", 1024 * mib, 176 * mib, false},
		{"", 2048 * mib, 432 * mib, false},
		{"", 4416 * mib, 1024 * mib, false},
		{"", 65536 * mib, 1024 * mib, false},
		{"TALLY_STATE_BYTES_MAX=104857600", 520 * mib, 100 * mib, false},
		{"TALLY_STATE_BYTES_MAX=104857600", 519 * mib, 100 * mib, true},
		{"TALLY_STATE_BYTES_MAX=1073741824", 2048 * mib, 1024 * mib, true},
		{"TALLY_STATE_BYTES_MAX=0", 2048 * mib, 0, true},
		{"TALLY_STATE_BYTES_MAX=0", 0, 0, false},
	} {
		s := defaultSettings()
		if err := s.resolve(flagSet(s.flagGroups()), strings.Fields(test.environ)); err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		got := s.stateBytesMax(test.memory, hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Warn}))
		if got != test.want || (log.Len() > 0) != test.warns {
			t.Errorf("%+v: got %d, log %q", test, got, log.String())
		}
	}
}

func TestProposalsFollowTheMemoryLimit(t *testing.T) {
	for _, test := range []struct {
		environ string
		memory  uint64
		want    int
	}{
		{"", 0, 65536},
		{"", 1024 * mib, 65536},
		{"", 1023 * mib, 16384},
		{"TALLY_PROPOSALS_MAX=16384", 0, 16384},
		{"TALLY_PROPOSALS_MAX=100000", 256 * mib, 100000},
	} {
		s := defaultSettings()
		if err := s.resolve(flagSet(s.flagGroups()), strings.Fields(test.environ)); err != nil {
			t.Fatal(err)
		}
		if got := s.proposalsMax(test.memory); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}

func TestGarbageBytes(t *testing.T) {
	for _, test := range []struct {
		name              string
		live, state, want int64 // in MiB
	}{
		{"a small node", 16, 0, 64},
		{"watchers have the usual room", 300, 0, 348},
		{"the heap stays below twice the state and 32 MiB", 104, 104, 123},
		{"a large state", 1024, 1024, 928},
		{"a state and watchers", 400, 100, 348},
		{"a state that has grown since the last collection", 16, 200, 64},
	} {
		live, state := test.live*mib, test.state*mib
		if got := garbageBytes(live, state, otherBytes(live, live, state)); got != test.want*mib {
			t.Errorf("%s: %d MiB, want %d", test.name, got/mib, test.want)
		}
	}
}

func TestCollectorNeverRunsAllTheTime(t *testing.T) {
	if got := garbageBytes(1800*mib, 1024*mib, 0); got != 600*mib {
		t.Errorf("%d MiB during a snapshot, want 600", got/mib)
	}
}

// TestCopiesForASnapshotGetNoRoom: memory that a snapshot could explain counts only if it lasts.
func TestCopiesForASnapshotGetNoRoom(t *testing.T) {
	for _, test := range []struct{ previous, live, state, want int64 }{ // in MiB
		{0, 180, 100, 1}, {80, 180, 100, 80}, {80, 100, 100, 0}, {0, 400, 100, 200}, {0, 300, 0, 300},
	} {
		if got := otherBytes(test.previous*mib, test.live*mib, test.state*mib); got != test.want*mib {
			t.Errorf("%+v: got %d MiB", test, got/mib)
		}
	}
}

func gcPercent() uint64 {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func TestPacerSetsAndRestoresGOGC(t *testing.T) {
	t.Setenv("GOGC", "")
	before := gcPercent()
	p := startPacer()
	defer p.stop()
	p.follow(func() uint64 { return 0 })
	await.True(t, "a heap that may grow by extraGarbageBytes", func() bool {
		return int64(gcPercent())*max(liveBytes(), heapBytesMin)/100 > extraGarbageBytes
	})
	p.stop()
	if after := gcPercent(); after != before {
		t.Errorf("GOGC is %d, and was %d", after, before)
	}
}

func TestCPUs(t *testing.T) {
	for _, test := range []struct{ machine, procs, limit, want int }{
		{2, 2, 0, 2}, {8, 8, 0, 8}, {64, 4, 4, 4}, {64, 2, 1, 1}, {64, 3, 0, 3}, {2, 16, 0, 2},
	} {
		if got := cpus(test.machine, test.procs, test.limit); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}
