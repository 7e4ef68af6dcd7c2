//go:build jepsen && !productlimits

package fsm

// The jepsen build uses a small idempotency table, so that tests exercise eviction constantly. Its
// nodes cannot join a production cluster or read production data. The tag productlimits turns this
// off, for tests of users' programs.
const (
	IdempotencyEntriesMax = 1 << 10
	IdempotencyAgeMaxMs   = 10 * 1000

	idempotencyUntimedAgeMaxMs = 15 * 1000
)

// overdueMax is small, so that mutations often wait for overdue shares.
const overdueMax = 4
