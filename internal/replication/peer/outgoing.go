package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"time"

	"tally/internal/replication/deadline"
)

// readBufferBytes is the read buffer size of a call connection. It holds about a hundred forwarded
// commands.
const readBufferBytes = 16 << 10

// outgoing is the client side of a call connection. It writes requests and reads replies.
//
// Every call gets exactly one result, from the goroutine that removes the call from the pending
// map.
type outgoing struct {
	conn      net.Conn
	out       *outbox
	deadlines deadline.Set

	mu      sync.Mutex
	pending map[uint64]chan result // calls without a result, by ID
	lastID  uint64
	err     error // why the connection failed; nil while it works
}

type result struct {
	payload []byte
	err     error
}

func newOutgoing(conn net.Conn, m *metrics, deadlines deadline.Set) *outgoing {
	return &outgoing{
		conn:      conn,
		out:       newOutbox(conn, m, deadlines.Write()),
		deadlines: deadlines,
		pending:   make(map[uint64]chan result),
	}
}

// failure returns why the connection failed, or nil while it works.
func (o *outgoing) failure() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}

// call sends a request and waits for its reply or for the end of ctx.
func (o *outgoing) call(ctx context.Context, method Method, payload []byte) ([]byte, error) {
	call, err := o.begin(ctx, method, payload)
	if err != nil {
		return nil, err
	}
	return o.await(ctx, call)
}

// begun is a call whose request is queued or sent.
type begun struct {
	id      uint64
	results chan result
}

// begin queues a request. Unless it fails, the caller must call await.
func (o *outgoing) begin(ctx context.Context, method Method, payload []byte) (begun, error) {
	if err := ctx.Err(); err != nil {
		return begun{}, notSent(err)
	}
	id, results, err := o.register()
	if err != nil {
		return begun{}, notSent(err)
	}
	request := frame{kind: frameRequest, method: method, id: id, timeoutMs: timeoutMs(ctx), payload: payload}
	if !o.out.put(request) {
		// The request was never queued, so ignore any ErrBroken that o.fail delivered for it.
		o.remove(id)
		return begun{}, notSent(o.failure())
	}
	return begun{id, results}, nil
}

// await waits for the reply to a call, or for the end of ctx.
func (o *outgoing) await(ctx context.Context, call begun) ([]byte, error) {
	select {
	case r := <-call.results:
		return r.payload, r.err
	case <-ctx.Done():
		return o.cancel(ctx, call.id, call.results)
	}
}

// cancel ends a call whose ctx has ended. The error says whether the request was sent.
func (o *outgoing) cancel(ctx context.Context, id uint64, results chan result) ([]byte, error) {
	takenBack := o.out.takeBack(id)
	pending := o.remove(id) != nil
	switch {
	case takenBack: // never sent, even if the connection has since failed
		return nil, notSent(ctx.Err())
	case !pending: // a result arrived just as ctx ended; prefer it to ctx.Err()
		r := <-results
		return r.payload, r.err
	}
	return nil, fmt.Errorf("peer: no reply in time: %w", ctx.Err())
}

// register adds a call to pending.
func (o *outgoing) register() (uint64, chan result, error) {
	results := make(chan result, 1)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		return 0, nil, o.err
	}
	o.lastID++
	o.pending[o.lastID] = results
	return o.lastID, results, nil
}

// remove removes a call from pending, and returns its channel, or nil if it was not there.
func (o *outgoing) remove(id uint64) chan result {
	o.mu.Lock()
	defer o.mu.Unlock()
	results := o.pending[id]
	delete(o.pending, id)
	return results
}

// complete gives a call its result, unless its caller has stopped waiting.
func (o *outgoing) complete(id uint64, r result) {
	if results := o.remove(id); results != nil {
		results <- r
	}
}

// write sends queued requests until the connection ends. It runs in its own goroutine.
func (o *outgoing) write() {
	if err := o.out.run(); err != nil {
		o.fail(err)
	}
}

// read delivers replies to pending calls until the connection ends. It runs in its own goroutine.
func (o *outgoing) read() {
	ping := func() { o.out.put(frame{kind: framePing}) }
	source := &keepAliveReader{conn: o.conn, deadlines: o.deadlines, interval: pingInterval, onIdle: ping}
	r := bufio.NewReaderSize(source, readBufferBytes)
	for {
		f, err := readFrame(r)
		if err != nil {
			if err == io.EOF {
				err = errors.New("the remote node closed the connection")
			}
			o.fail(err)
			return
		}
		switch f.kind {
		case frameReply:
			o.complete(f.id, result{payload: f.payload})
		case frameError:
			o.complete(f.id, result{err: errorOf(f)})
		case framePong: // reading the frame has already reset the idle timeout
		default:
			o.fail(fmt.Errorf("a frame of kind %d where a reply should be", f.kind))
			return
		}
	}
}

// fail closes the connection and gives every pending call its error: ErrNotSent if the
// request is still in the outbox, otherwise ErrBroken. Only the first call of fail counts.
func (o *outgoing) fail(cause error) {
	o.mu.Lock()
	if o.err != nil {
		o.mu.Unlock()
		return
	}
	o.err = cause
	pending := o.pending
	o.pending = nil // lookups and deletes are safe on a nil map
	o.mu.Unlock()

	// A call that has registered but not yet queued its request will find the outbox closed. It
	// then ignores the result sent below.
	unsent := o.out.close()
	o.conn.Close()
	for id, results := range pending {
		if unsent[id] {
			results <- result{err: notSent(cause)}
		} else {
			results <- result{err: broken(cause)}
		}
	}
}

// errorOf returns the error that an error frame stands for.
func errorOf(f frame) error {
	switch f.method {
	case failUnknownMethod:
		return ErrUnknownMethod
	case failBusy:
		return ErrBusy
	}
	return fmt.Errorf("%w: the remote node could not reply (%d)", ErrBroken, f.method)
}

// timeoutMs returns the milliseconds until ctx's deadline, but at least 1. It returns 0 if ctx has
// no deadline.
func timeoutMs(ctx context.Context) uint32 {
	deadline, ok := ctx.Deadline()
	if !ok {
		return 0
	}
	left := time.Until(deadline).Milliseconds()
	return uint32(min(max(left, 1), math.MaxUint32))
}
