package history

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/testkit/metrictest"
)

// The history has ten files of about 10,000 bytes. Then other files fill the disk.
func TestHistoryIsDeletedOnlyIfThatHelps(t *testing.T) {
	const reserve = 1_000_000
	for name, test := range map[string]struct {
		free               int64
		deletes            bool
		bestEffort, silent bool
	}{
		"room to spare":                    {2*reserve + 20_000, false, false, false},
		"a little is missing":              {2*reserve - 30_000, true, false, false},
		"the node accepts changes anyway":  {reserve * 3 / 2, false, false, false},
		"the node keeps accepting changes": {reserve*5/4 - 30_000, true, false, false},
		"the node refuses changes anyway":  {reserve * 3 / 4, false, false, false},
		"the node keeps running":           {reserve/2 - 30_000, true, false, false},
		"the disk is full anyway":          {0, false, false, false},

		"a chosen history lets the alert fire":   {4*reserve - 30_000, false, false, false},
		"the default is far from the alert":      {5 * reserve, false, true, false},
		"the default gives way before the alert": {reserve*17/4 - 30_000, true, true, true},
		"the alert fires anyway":                 {3 * reserve, false, true, false},
		"the default gives way to writes too":    {2*reserve - 30_000, true, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files, registry, capacity := memoryFiles(), prometheus.NewRegistry(), new(atomic.Int64)
				used := func() (bytes int64) {
					sizes, _ := files.List()
					for _, size := range sizes {
						bytes += size
					}
					return bytes
				}
				capacity.Store(1 << 40)
				n := start(t, Config{Files: files, BestEffort: test.bestEffort, ReserveBytes: reserve, Registerer: registry,
					FreeBytes: func() (uint64, error) { return uint64(capacity.Load() - used()), nil }}, nil)
				for at := uint64(1000); at <= 10_000; at += 1000 {
					n.apply(at)
					n.Sync(t.Context())
				}
				capacity.Store(used() + test.free)
				n.apply(10_001)
				n.Sync(t.Context())
				begins, warnings := n.oldest().to[revision], metrictest.All(t, registry)["tally_history_problems_total disk_full"]
				if test.deletes != (begins > 0) || begins > 5000 || test.deletes && (warnings == 0) != test.silent || used() > capacity.Load() {
					t.Errorf("the history begins after %d, with %v warnings and %d of %d bytes", begins, warnings, used(), capacity.Load())
				}
				n.mustCheck(t, begins)
			})
		})
	}
}

func TestSizeLimitIsAProblemOnlyForAChosenHistory(t *testing.T) {
	for _, bestEffort := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			registry := prometheus.NewRegistry()
			n := start(t, Config{BestEffort: bestEffort, BytesMax: 50_000, Registerer: registry}, nil)
			n.apply(10_000)
			n.Sync(t.Context())
			begins, problems := n.oldest().to[revision], metrictest.All(t, registry)["tally_history_problems_total size_limit"]
			if begins == 0 || (problems == 0) != bestEffort {
				t.Errorf("best effort %v: the history begins after %d, with %v problems", bestEffort, begins, problems)
			}
		})
	}
}
