package rafttransport

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
)

// With TLS, a new connection takes three round trips. Between distant nodes, a vote would then miss
// the election timeout, and a new leader would lose its lease. Voters therefore keep an unused
// connection of each kind to each other.

// standbyInterval is how often missing standby connections are opened.
const standbyInterval = 100 * time.Millisecond

// standby holds at most one unused connection of one kind to one node.
type standby struct {
	isKept atomic.Bool // a goroutine opens or watches the connection
	ready  atomic.Pointer[standbyConn]
}

type standbyConn struct {
	net.Conn
	addr    string
	watched chan error // gets the error that has ended the watching read
}

func (f *follower) standby(kind peer.StreamKind) *standby {
	if kind == libraryStreams {
		return &f.libraryStandby
	}
	return &f.entriesStandby
}

// keepStandbys opens the connections to Config.Standby until the transport closes.
func (t *Transport) keepStandbys() {
	ticker := time.NewTicker(standbyInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-t.ctx.Done():
			return
		}
		for _, id := range t.config.Standby() {
			f := t.follower(raft.ServerID(id))
			for _, kind := range []peer.StreamKind{libraryStreams, entriesStreams} {
				wasKept := f.standby(kind).isKept.Swap(true)
				if !wasKept {
					t.standbys.Go(func() { t.keepStandby(f, kind) })
				}
			}
		}
	}
}

// keepStandby opens a connection, and returns when it is taken or has ended.
func (t *Transport) keepStandby(f *follower, kind peer.StreamKind) {
	s := f.standby(kind)
	defer s.isKept.Store(false)
	addr := t.address(f.id, "")
	conn, err := t.dial(kind, f.id, addr)
	if err != nil {
		return
	}
	stop := context.AfterFunc(t.ctx, func() { _ = conn.Close() })
	defer stop()
	c := &standbyConn{Conn: conn, addr: addr, watched: make(chan error, 1)}
	s.ready.Store(c)
	_, err = conn.Read(make([]byte, 1)) // the other node sends nothing unasked
	c.watched <- err
	if untaken := s.ready.Swap(nil); untaken != nil {
		_ = untaken.Close()
	}
}

// take returns the connection if it is open and leads to addr, or else nil.
func (s *standby) take(addr string) net.Conn {
	c := s.ready.Swap(nil)
	if c == nil {
		return nil
	}
	_ = c.SetReadDeadline(time.Unix(1, 0)) // ends the watching read
	err := <-c.watched
	if !errors.Is(err, os.ErrDeadlineExceeded) || c.addr != addr {
		_ = c.Close()
		return nil
	}
	_ = c.SetReadDeadline(time.Time{})
	return c.Conn
}
