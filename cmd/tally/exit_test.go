package main

import (
	"testing"

	"tally/counter"
)

// "tally delete --prefix" has no idempotency key, and refuses --idempotency-key.
func TestAdviceNamesNoMissingKey(t *testing.T) {
	err := counter.Errorf(counter.OutcomeUnknown, "5 groups were deleted, and others may be; call it again to delete the rest")
	if e := explain(err, false); e.code != exitUnknown || e.next != "" {
		t.Errorf("got %+v", e)
	}
}
