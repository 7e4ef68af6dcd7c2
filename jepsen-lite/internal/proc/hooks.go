//go:build linux

package proc

// Environment variables of the nodes' test build (build tag jepsen). They have no TALLY_ prefix,
// because they are not product settings.
const (
	// envJournal is the path of the node's journal. It must not be on a disk with injected faults.
	envJournal = "JEPSEN_JOURNAL"
	// envClock is the path of a file with the offset of the node's wall clock, in milliseconds as a
	// decimal number. The node reads it at least every 100 ms. Without the file the clock is right.
	envClock = "JEPSEN_CLOCK"
	// envStall is the path of a file. While it exists, the group watches of users get no turn.
	envStall = "JEPSEN_STALL"
)
