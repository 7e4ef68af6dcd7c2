package main

import (
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/monitoring/health"
)

func TestStatusDoesNotCallAnArchiveCompleteAfterALoss(t *testing.T) {
	cluster := counter.Cluster{Archive: &counter.Archive{Revision: 9, Loss: "files were deleted", LossTime: time.Unix(0, 0).UTC()}}
	if got, want := describeArchive(cluster.Archive), "\nthe archive can restore revision 9"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	got := describeFindings(health.Judge(health.Facts{Cluster: cluster}, health.DefaultLimits()))
	if want := "WARNING: continuous backup found data missing from the archive at 1970-01-01T00:00:00Z: files were deleted\n"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
