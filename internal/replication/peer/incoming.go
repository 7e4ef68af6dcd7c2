package peer

import (
	"bufio"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"tally/internal/replication/deadline"
)

// inFlightMax bounds the unanswered calls on one connection. A call beyond it is answered
// with ErrBusy at once. The port keeps reading, so that pings and their answers still pass:
// an overloaded node must not look like a dead one.
const inFlightMax = 16384

var errUnexpectedFrame = errors.New("peer: a frame that callers do not send")

// Method identifies the handler for a call. The package that uses the port assigns the numbers.
type Method uint8

// Handler answers calls. It runs on the goroutine that reads the connection, so it must not
// block. It calls Reply once, or passes the call to code that does.
type Handler func(*Call)

// Call is a request from another node.
type Call struct {
	// From is the hello of the calling node, from when the connection was made. The node
	// may have learned its cluster ID since.
	From   Hello
	Method Method
	// Payload belongs to the handler, which may keep it.
	Payload []byte
	// Deadline is when the caller stops waiting, by this node's clock, or zero if it never
	// does. It ignores the time that the request spent on the network.
	Deadline time.Time

	id      uint64
	conn    *incoming
	replied atomic.Bool
}

// Reply answers the call. Any goroutine may call it. Reply does nothing if it was called before or
// if the connection is lost. The payload is copied. If it is larger than PayloadBytesMax, the
// caller gets an error.
func (c *Call) Reply(payload []byte) {
	if c.replied.Swap(true) {
		return
	}
	c.conn.inFlight.Add(-1)
	if len(payload) > PayloadBytesMax {
		c.conn.refuse(c.id, failReplyTooLarge)
		return
	}
	c.conn.out.put(frame{kind: frameReply, id: c.id, payload: payload})
}

// incoming is the server side of a call connection. It reads requests and writes replies.
type incoming struct {
	conn      net.Conn
	from      Hello
	handlers  *[256]Handler
	out       *outbox
	deadlines deadline.Set
	inFlight  atomic.Int64
}

// serve answers calls until the connection ends, and returns the cause. It waits for its writer
// goroutine before returning.
func (in *incoming) serve() error {
	written := make(chan error, 1)
	go func() {
		err := in.out.run()
		in.conn.Close() // unblocks in.read
		written <- err
	}()
	err := in.read()
	in.out.close()
	in.conn.Close()
	if writeErr := <-written; writeErr != nil {
		return writeErr
	}
	return err
}

func (in *incoming) read() error {
	source := &keepAliveReader{conn: in.conn, deadlines: in.deadlines, interval: callerIdleInterval}
	r := bufio.NewReaderSize(source, readBufferBytes)
	for {
		source.endFrame()
		if _, err := r.Peek(1); err != nil {
			return err
		}
		source.startFrame()
		f, err := readFrame(r)
		if err != nil {
			return err
		}
		switch f.kind {
		case frameRequest:
			in.handle(f)
		case framePing:
			in.out.put(frame{kind: framePong})
		default:
			return errUnexpectedFrame
		}
	}
}

func (in *incoming) handle(f frame) {
	handler := in.handlers[f.method]
	if handler == nil {
		in.refuse(f.id, failUnknownMethod)
		return
	}
	if in.inFlight.Add(1) > inFlightMax {
		in.inFlight.Add(-1)
		in.refuse(f.id, failBusy)
		return
	}
	call := &Call{From: in.from, Method: f.method, Payload: f.payload, id: f.id, conn: in}
	if f.timeoutMs > 0 {
		call.Deadline = time.Now().Add(time.Duration(f.timeoutMs) * time.Millisecond)
	}
	handler(call)
}

func (in *incoming) refuse(id uint64, why Method) {
	in.out.put(frame{kind: frameError, method: why, id: id})
}
