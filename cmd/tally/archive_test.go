package main

import (
	"testing"
	"time"

	"tally/counter"
)

func TestStatusDoesNotCallAnArchiveCompleteAfterALoss(t *testing.T) {
	got := describeArchive(&counter.Archive{Revision: 9, Loss: "files were deleted", LossTime: time.Unix(0, 0).UTC()})
	if want := "\nthe archive can restore revision 9; at 1970-01-01T00:00:00Z: files were deleted"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
