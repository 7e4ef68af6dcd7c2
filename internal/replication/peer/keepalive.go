package peer

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"tally/internal/replication/deadline"
)

const (
	// pingInterval is how long the side that dialed waits for a byte before it sends a
	// ping. It is the same on all nodes, because the other side relies on it.
	pingInterval = time.Second

	// callerIdleInterval is the idle interval on the accepting side, which sends no pings. It
	// relies on the dialing side, which pings every second when idle.
	callerIdleInterval = 4 * time.Second
)

// keepAliveReader reads from a connection, and fails when the peer has been silent for too long. A
// partition or a dead machine does not close a TCP connection. Without this check, calls would keep
// timing out on the dead connection even if a new one would work.
type keepAliveReader struct {
	conn      net.Conn
	deadlines deadline.Set
	interval  time.Duration
	onIdle    func() // called after an idle interval; may be nil

	frameEnd time.Time // when the current frame must be complete; zero between frames
}

// startFrame is called when the first byte of a frame has arrived.
func (r *keepAliveReader) startFrame() { r.frameEnd = time.Now().Add(r.deadlines.Receive()) }

// endFrame is called when a frame is complete.
func (r *keepAliveReader) endFrame() { r.frameEnd = time.Time{} }

// idleIntervalsMax returns the number of consecutive intervals without data after which a connection
// is closed. Intervals are counted rather than timed, so that pausing this process (SIGSTOP, a
// suspended machine) uses up only one.
func (r *keepAliveReader) idleIntervalsMax() int { return int(r.deadlines.Silence() / pingInterval) }

// Read implements io.Reader. A timeout error is final: the caller must close the connection.
func (r *keepAliveReader) Read(p []byte) (int, error) {
	for idle := 1; ; idle++ {
		end := time.Now().Add(r.interval)
		late := !r.frameEnd.IsZero() && r.frameEnd.Before(end)
		if late {
			end = r.frameEnd
		}
		if err := r.conn.SetReadDeadline(end); err != nil {
			return 0, err
		}
		n, err := r.conn.Read(p)
		switch {
		case n > 0 || !errors.Is(err, os.ErrDeadlineExceeded):
			return n, err
		case late:
			return 0, fmt.Errorf("a frame was not complete after %v: %w", r.deadlines.Receive(), err)
		case idle >= r.idleIntervalsMax():
			return 0, fmt.Errorf("no byte arrived for %v: %w", time.Duration(idle)*r.interval, err)
		}
		if r.onIdle != nil {
			r.onIdle()
		}
	}
}
