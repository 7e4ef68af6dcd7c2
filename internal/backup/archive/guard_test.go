package archive_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/internal/backup/archive"
)

func TestEmptyNodeAdvisesOnlyARestoreThatCanWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		var log strings.Builder
		writer := startLone(t, store, 0, func(c *archive.Config) {
			c.Location, c.RestoreFlags = "/my archive", "--node-id n1 --data-dir /data"
			c.Logger = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Warn})
		}).writer
		if got := writer.RefuseBootstrap(t.Context()); got == "" || strings.Contains(got, "/data") {
			t.Errorf("with a base backup, probes see: %q", got)
		}
		if got := log.String(); !strings.Contains(got, `"tally restore '/my archive' --replace=`) || !strings.Contains(got, ` --node-id n1 --data-dir /data"`) {
			t.Errorf("with a base backup: %q", got)
		}

		time.Sleep(time.Minute)
		synctest.Wait()
		store.mu.Lock()
		store.files[strings.Repeat("ab", 16)+"/claim-1"] = nil
		store.mu.Unlock()
		writer.RefuseBootstrap(t.Context())
		if got := log.String(); !strings.Contains(got, "/SERIES --replace=") || !strings.Contains(got, "abababab --node-id") && !strings.Contains(got, "=abababab,") {
			t.Errorf("with two series: %q", got)
		}

		time.Sleep(time.Minute) // the answer is kept for a while
		synctest.Wait()
		store.mu.Lock()
		store.files = map[string][]byte{strings.Repeat("ab", 16) + "/claim-1": nil}
		store.mu.Unlock()
		if got := writer.RefuseBootstrap(t.Context()); strings.Contains(got, "the command") || !strings.Contains(got, "no backup in them") {
			t.Errorf("with only a folder: %q", got)
		}
	})
}
