package peer

import (
	"net"
	"runtime"
	"sync"
	"time"
)

// outboxReuseBytesMax is the size of the largest buffer that is reused.
const outboxReuseBytesMax = 1 << 20

// outbox writes frames to one connection in batches: each write takes all frames that were queued
// during the previous write.
//
// The outbox also determines whether a request counts as sent. A queued frame can be withdrawn, and
// is then certain not to have been sent. A frame counts as sent as soon as a write takes it.
type outbox struct {
	conn    net.Conn
	metrics *metrics
	timeout time.Duration // of one write
	wake    chan struct{} // capacity 1; tells run to look at the fields below

	mu      sync.Mutex
	pending []byte // whole frames that no write has taken yet
	frames  int    // number of frames in pending
	closed  bool
}

func newOutbox(conn net.Conn, m *metrics, timeout time.Duration) *outbox {
	return &outbox{conn: conn, metrics: m, timeout: timeout, wake: make(chan struct{}, 1)}
}

// put adds a frame and copies its payload. After close it does nothing and reports false.
func (o *outbox) put(f frame) bool {
	o.mu.Lock()
	if o.closed {
		o.mu.Unlock()
		return false
	}
	first := len(o.pending) == 0
	o.pending = appendFrame(o.pending, f)
	o.frames++
	o.mu.Unlock()
	if first {
		o.signal()
	}
	return true
}

// takeBack removes the frame with this ID, and reports whether it was still there. If so, no
// byte of it has been or will be written.
func (o *outbox) takeBack(id uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for at := 0; at < len(o.pending); {
		end := at + frameLength(o.pending[at:])
		if frameID(o.pending[at:]) == id {
			o.pending = append(o.pending[:at], o.pending[end:]...)
			o.frames--
			return true
		}
		at = end
	}
	return false
}

// close ends run and returns the IDs of the frames that were not written. A second close
// returns none.
func (o *outbox) close() (unsent map[uint64]bool) {
	o.mu.Lock()
	unsent = make(map[uint64]bool, o.frames)
	for at := 0; at < len(o.pending); at += frameLength(o.pending[at:]) {
		unsent[frameID(o.pending[at:])] = true
	}
	o.pending, o.frames, o.closed = nil, 0, true
	o.mu.Unlock()
	o.signal()
	return unsent
}

func (o *outbox) signal() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// run writes frames until the outbox is closed or a write fails. It returns the write error, if
// any.
func (o *outbox) run() error {
	var spare []byte // swapped with o.pending for each write
	for range o.wake {
		// Let goroutines that are ready to put a frame run first. The larger writes give
		// 25% more calls per second with 64 callers on two cores.
		runtime.Gosched()
		batch, frames, closed := o.take(spare)
		if closed {
			return nil
		}
		if frames == 0 {
			continue
		}
		if err := o.write(batch, frames); err != nil {
			return err
		}
		if spare = batch[:0]; cap(spare) > outboxReuseBytesMax {
			spare = nil
		}
	}
	return nil
}

// take returns the pending frames, which count as sent from now on, and makes spare the next
// buffer.
func (o *outbox) take(spare []byte) (batch []byte, frames int, closed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.pending) == 0 {
		return nil, 0, o.closed
	}
	batch, frames = o.pending, o.frames
	o.pending, o.frames = spare, 0
	return batch, frames, o.closed
}

func (o *outbox) write(batch []byte, frames int) error {
	if err := o.conn.SetWriteDeadline(time.Now().Add(o.timeout)); err != nil {
		return err
	}
	o.metrics.framesPerWrite.Observe(float64(frames))
	_, err := o.conn.Write(batch)
	return err
}
