package peer

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// errDone is the cause with which CallAddr closes its connection after the call.
var errDone = errors.New("peer: the call is over")

// Call sends a request to a node and returns the reply. All calls to a node share one
// connection. Requests that wait at the same time are written together. The payload may be
// reused once Call has returned.
//
// [Definite] tells whether a failed call certainly had no effect. The error is one of these:
//   - ErrNotSent, together with its cause (*RefusedError, the context's error, ...)
//   - ErrUnknownMethod
//   - ErrBusy
//   - ErrBroken, together with its cause
//   - the context's error alone: the request was written, and no reply came in time
func (p *Port) Call(ctx context.Context, nodeID string, method Method, payload []byte) (_ []byte, err error) {
	start := time.Now()
	defer func() { p.metrics.called(start, err) }()
	if err := checkPayload(payload); err != nil {
		return nil, err
	}
	conn, err := p.connect(ctx, nodeID)
	if err != nil {
		return nil, notSent(err)
	}
	return conn.call(ctx, method, payload)
}

// CallAddr is like Call, but calls whichever node listens at addr, over a single-use connection. It
// returns that node's hello if one was received, even if the call fails.
func (p *Port) CallAddr(ctx context.Context, addr string, method Method, payload []byte) (reply []byte, from Hello, err error) {
	start := time.Now()
	defer func() { p.metrics.called(start, err) }()
	if err := checkPayload(payload); err != nil {
		return nil, Hello{}, err
	}
	conn, from, err := p.openCalls(ctx, addr, "")
	if err != nil {
		return nil, from, notSent(err)
	}
	defer conn.fail(errDone)
	reply, err = conn.call(ctx, method, payload)
	return reply, from, err
}

// openCalls opens a call connection and starts its goroutines. If nodeID is not empty, the peer
// must have that ID.
func (p *Port) openCalls(ctx context.Context, addr, nodeID string) (*outgoing, Hello, error) {
	c, remote, err := p.dial(ctx, addr, kindCalls, nodeID, Claim{})
	if err != nil {
		return nil, remote, err
	}
	conn := newOutgoing(c, p.metrics, p.deadlines)
	if !p.spawn(conn.read) || !p.spawn(conn.write) {
		conn.fail(errClosed)
		return nil, remote, errClosed
	}
	return conn, remote, nil
}

func checkPayload(payload []byte) error {
	if len(payload) > PayloadBytesMax {
		return notSent(fmt.Errorf("the payload has %d bytes, at most %d are allowed", len(payload), PayloadBytesMax))
	}
	return nil
}
