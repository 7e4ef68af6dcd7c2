package peer

import (
	"context"
	"fmt"
	"time"
)

// redialInterval is how long calls fail at once after a dial has failed. No backoff is needed:
// a refused dial is cheap, and an unanswered one lasts until its deadline.
const redialInterval = 50 * time.Millisecond

// link is one attempt to open the call connection to a node. All calls to that node share it, until
// it is spent.
type link struct {
	done  chan struct{} // closed when the fields below are set
	conn  *outgoing     // may be broken
	err   error
	ended time.Time
}

// isSpent reports whether the connection has broken, or the dial has failed redialInterval ago.
func (l *link) isSpent() bool {
	select {
	case <-l.done:
	default:
		return false
	}
	if l.err != nil {
		return time.Since(l.ended) >= redialInterval
	}
	return l.conn.failure() != nil
}

// connect returns the call connection to a node, and opens it if necessary.
func (p *Port) connect(ctx context.Context, nodeID string) (*outgoing, error) {
	l, err := p.linkTo(nodeID)
	if err != nil {
		return nil, err
	}
	select {
	case <-l.done:
		return l.conn, l.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// linkTo starts to open a connection, unless one works, is being opened, or has just failed.
func (p *Port) linkTo(nodeID string) (*link, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClosed
	}
	if l := p.links[nodeID]; l != nil && !l.isSpent() {
		return l, nil
	}
	l := &link{done: make(chan struct{})}
	p.links[nodeID] = l
	p.wg.Go(func() { p.dialLink(l, nodeID) })
	return l, nil
}

func (p *Port) dialLink(l *link, nodeID string) {
	ctx, cancel := context.WithTimeout(p.ctx, p.deadlines.Dial())
	defer cancel()
	if addr, ok := p.Resolve(nodeID); ok {
		l.conn, _, l.err = p.openCalls(ctx, addr, nodeID)
	} else {
		l.err = fmt.Errorf("the address of %s is not known", nodeID)
	}
	l.ended = time.Now()
	close(l.done)
}
