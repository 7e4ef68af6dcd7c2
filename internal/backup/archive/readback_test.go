package archive_test

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"tally/internal/backup/archive"
	"tally/internal/testkit/need"
)

// breaking is a slow Store whose first downloads of log objects end early.
type breaking struct {
	archive.Store
	broken    int64
	end       error
	downloads atomic.Int64
}

func (s *breaking) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.Contains(name, "/log-") {
		if s.downloads.Add(1) <= s.broken {
			return io.NopCloser(iotest.ErrReader(s.end)), nil
		}
		time.Sleep(time.Second)
	}
	return s.Store.Get(ctx, name)
}

func TestBrokenDownloadLeavesNoWarning(t *testing.T) {
	need.Slow(t)
	for name, store := range map[string]*breaking{
		"once":             {broken: 1, end: io.ErrUnexpectedEOF},
		"without an error": {broken: 1, end: io.EOF},
		"for a while":      {broken: 5, end: io.ErrUnexpectedEOF},
	} {
		synctest.Test(t, func(t *testing.T) {
			store.Store = newMemory()
			l := startLone(t, store, 0)
			for range 30 {
				l.apply(1)
				time.Sleep(archive.DefaultInterval + time.Second)
			}
			for store.downloads.Load() < store.broken+3 { // most of the round is still to come
				time.Sleep(time.Second)
			}
			if status := l.writer.Status(); status.Error+status.MaintenanceError+status.Loss != "" {
				t.Errorf("%s: %+v", name, status)
			}
			time.Sleep(2 * time.Minute) // the round ends
		})
	}
}
