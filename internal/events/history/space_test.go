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
		free    int64
		deletes bool
	}{
		"room to spare":                    {2*reserve + 20_000, false},
		"a little is missing":              {2*reserve - 30_000, true},
		"the node accepts changes anyway":  {reserve * 3 / 2, false},
		"the node keeps accepting changes": {reserve*5/4 - 30_000, true},
		"the node refuses changes anyway":  {reserve * 3 / 4, false},
		"the node keeps running":           {reserve/2 - 30_000, true},
		"the disk is full anyway":          {0, false},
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
				n := start(t, Config{Files: files, ReserveBytes: reserve, Registerer: registry,
					FreeBytes: func() (uint64, error) { return uint64(capacity.Load() - used()), nil }}, nil)
				for at := uint64(1000); at <= 10_000; at += 1000 {
					n.apply(at)
					n.Sync(t.Context())
				}
				capacity.Store(used() + test.free)
				n.apply(10_001)
				n.Sync(t.Context())
				begins, warnings := n.oldest().to[revision], metrictest.All(t, registry)["tally_history_problems_total disk_full"]
				if test.deletes != (begins > 0) || begins > 5000 || test.deletes && warnings == 0 || used() > capacity.Load() {
					t.Errorf("the history begins after %d, with %v warnings and %d of %d bytes", begins, warnings, used(), capacity.Load())
				}
				n.mustCheck(t, begins)
			})
		})
	}
}
