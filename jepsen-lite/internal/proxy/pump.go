package proxy

import (
	"bytes"
	"errors"
	"io"
	"net"
	"time"
)

const (
	chunkBytesMax = 16 << 10
	// chunksMax limits the chunks in flight in one direction, like a large TCP window.
	chunksMax = 1024
	// dripInterval is the time between two chunks under Conditions.BytesPerSecond.
	dripInterval = 50 * time.Millisecond
)

// chunk is data in flight, or the error that ended the stream.
type chunk struct {
	due  time.Time
	data []byte
	err  error
}

// pump forwards one direction until either side ends. It keeps reading while earlier chunks are in
// flight, so a delay does not limit the rate.
func (c *connection) pump(from, to net.Conn, way Direction) {
	defer c.reset()
	inFlight := make(chan chunk, chunksMax)
	c.proxy.group.Go(func() {
		defer close(inFlight)
		c.receive(from, inFlight, way)
	})
	err := c.deliver(inFlight, to)
	if errors.Is(err, io.EOF) && way == Forward {
		// One direction may end before the other.
		if half, ok := to.(*net.TCPConn); ok && half.CloseWrite() == nil {
			<-c.ended
		}
	}
}

// receive reads one direction until it ends.
func (c *connection) receive(from net.Conn, inFlight chan<- chunk, way Direction) {
	buffer := make([]byte, chunkBytesMax)
	for first := way == Forward; ; first = false {
		n, err := from.Read(buffer)
		if err != nil { // TCP returns no data with an error
			c.enqueue(inFlight, chunk{err: err}, 0)
			return
		}
		if first {
			c.openDuplicates(buffer[:n])
		}
		if !c.waitOutStall(way) || !c.send(inFlight, bytes.Clone(buffer[:n])) {
			return
		}
	}
}

// send queues data under the current conditions, and reports whether the connection is still open.
func (c *connection) send(inFlight chan<- chunk, data []byte) bool {
	for len(data) > 0 {
		conditions := c.conditions()
		delay := conditions.Delay + jitter(conditions.Jitter)
		if delay > 0 || conditions.BytesPerSecond > 0 {
			c.proxy.count(func(s *Stats) { s.Delayed++ })
		}
		n := len(data)
		if rate := conditions.BytesPerSecond; rate > 0 {
			n = min(n, max(1, rate/int(time.Second/dripInterval)))
			if !c.pause(dripInterval) {
				return false
			}
		}
		if !c.enqueue(inFlight, chunk{data: data[:n]}, delay) {
			return false
		}
		data = data[n:]
	}
	return true
}

func (c *connection) enqueue(inFlight chan<- chunk, next chunk, delay time.Duration) bool {
	next.due = time.Now().Add(c.proxy.roundTrip/2 + delay)
	select {
	case inFlight <- next:
		return true
	case <-c.ended:
		return false
	}
}

// deliver writes each chunk when it is due, and returns the error that ended the stream.
func (c *connection) deliver(inFlight <-chan chunk, to net.Conn) error {
	for next := range inFlight {
		if !c.pause(time.Until(next.due)) {
			break
		}
		if next.err != nil {
			return next.err
		}
		if _, err := to.Write(next.data); err != nil {
			return err
		}
		c.proxy.count(func(s *Stats) { s.Bytes += len(next.data) })
	}
	return net.ErrClosed
}
