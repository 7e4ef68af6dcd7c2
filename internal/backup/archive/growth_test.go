package archive_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/backup/archive"
)

// allocatedByLeader returns the bytes that a leader allocates to attach to a series and maintain it.
func allocatedByLeader(t *testing.T, logs int) (bytes uint64) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		store.inject(away)
		l := startLone(t, store, 0)
		l.apply(logs + 1)
		store.inject(nil)
		time.Sleep(time.Minute)
		series := l.writer.Status().Series
		add := func(kind string, index int) {
			name := fmt.Sprintf("%s/%s-%016d-%016d-20000101T000000.000Z-%016d.zst", series, kind, index, index, 0)
			store.damage(name, func([]byte) []byte { return []byte("never read") })
		}
		for index := 1; index <= logs; index++ {
			add("log", index)
			if index%10 == 1 {
				add("base", index)
			}
		}
		l.deposed.Store(true)
		time.Sleep(time.Second)

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		store.count()
		l.deposed.Store(false)
		l.apply(1)
		time.Sleep(time.Minute)
		runtime.ReadMemStats(&after)
		bytes = after.TotalAlloc - before.TotalAlloc

		status, lists := l.writer.Status(), store.count()["list"]
		if status.Series != series || status.LagSeconds > 0 || status.Error+status.MaintenanceError+status.Loss != "" || lists != 3 {
			t.Errorf("after %d listings: %+v", lists, status)
		}
	})
	return bytes
}

func TestNewLeaderAllocatesInProportionToTheObjects(t *testing.T) {
	if small, large := allocatedByLeader(t, 1000), allocatedByLeader(t, 4000); large > 6*small {
		t.Errorf("%d bytes for a series, and %d for one that is four times as long", small, large)
	}
}

func TestUploadsContinueWhileMaintenanceHangs(t *testing.T) {
	for _, call := range []string{"list ", "get log-", "delete "} {
		synctest.Test(t, func(t *testing.T) {
			store := newMemory()
			l := startLone(t, store, 0, func(c *archive.Config) { c.Keep = time.Minute })
			hungMethod, hungName, _ := strings.Cut(call, " ")
			var hangs atomic.Bool
			store.inject(func(ctx context.Context, method, name string) error {
				if method != hungMethod || !strings.Contains(name, hungName) {
					return nil
				}
				hangs.Store(true)
				return hang(ctx, method, name)
			})
			for range 10 {
				l.apply(1)
				time.Sleep(2 * archive.DefaultInterval)
			}
			if status := l.writer.Status(); !hangs.Load() || status.Revision != l.machine.AppliedIndex() {
				t.Errorf("%q hangs: %t; %+v", call, hangs.Load(), status)
			}
		})
	}
}
