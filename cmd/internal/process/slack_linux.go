package process

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how late the kernel may end a sleep. Its default is 50 µs. Go's scheduler also sleeps
// before an idle CPU takes over a goroutine, so the slack must stay well below the millisecond that
// admission takes for a shortage of CPU (slowPoll).
const timerSlack = 400 * time.Microsecond

// RelaxTimers makes Go's runtime wake less often. Its monitor thread sleeps for only 20 µs at a time
// during each burst of work, and a busy node spends much of its CPU time on those wake-ups. Threads
// that wait for the network or the disk still wake at once.
//
// It has no effect in a build with cgo, where Go refuses calls on all threads.
func RelaxTimers() {
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
}
