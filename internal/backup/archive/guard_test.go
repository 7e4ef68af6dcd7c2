package archive_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEmptyNodeAdvisesOnlyARestoreThatCanWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		writer := startLone(t, store, 0).writer
		if got := writer.RefuseBootstrap(t.Context()); !strings.Contains(got, "tally restore") || !strings.Contains(got, " --replace=") {
			t.Errorf("with a base backup: %q", got)
		}

		time.Sleep(time.Minute)
		synctest.Wait()
		store.mu.Lock()
		store.files[strings.Repeat("ab", 16)+"/claim-1"] = nil
		store.mu.Unlock()
		if got := writer.RefuseBootstrap(t.Context()); !strings.Contains(got, "/SERIES --replace=") || !strings.Contains(got, "abababab --node-id") && !strings.Contains(got, "=abababab,") {
			t.Errorf("with two series: %q", got)
		}

		time.Sleep(time.Minute) // the answer is kept for a while
		synctest.Wait()
		store.mu.Lock()
		store.files = map[string][]byte{strings.Repeat("ab", 16) + "/claim-1": nil}
		store.mu.Unlock()
		if got := writer.RefuseBootstrap(t.Context()); strings.Contains(got, "tally restore") || !strings.Contains(got, "no backup in them") {
			t.Errorf("with only a folder: %q", got)
		}
	})
}
