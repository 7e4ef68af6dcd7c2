//go:build !jepsen || productlimits

package fsm

// The maximum number of entries in the idempotency table, and their maximum age in log time.
const (
	IdempotencyEntriesMax = 1 << 20
	IdempotencyAgeMaxMs   = 10 * 60 * 1000

	idempotencyUntimedAgeMaxMs = 24 * 60 * 60 * 1000
)

// overdueMax is how many overdue shares one mutation undoes at most.
const overdueMax = 1024
