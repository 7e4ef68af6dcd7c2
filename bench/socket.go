package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gobwas/ws"

	"tally/bench/internal/offer"
	"tally/bench/internal/rig"
)

// A viewer's token lasts tokenLife. As in the JavaScript client, it is renewed when a quarter is left.
const (
	tokenLife    = time.Minute
	tokenRenewal = tokenLife * 3 / 4
)

// A minter returns a new token of a viewer.
type minter func(viewer int, life time.Duration) string

// socketConfig says how viewers subscribe on WebSockets.
type socketConfig struct {
	dial    dialer
	kind    string // "query" or "watch"
	body    func(viewer int) string
	token   minter                      // nil if the nodes need none
	browser bool                        // the handshake is that of a page from offer.Origin
	opened  func(viewer int, s *socket) // may be nil
}

// overSocket returns a door that subscribes on a WebSocket.
func overSocket(c socketConfig) door {
	return func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error) {
		conn, tcp, err := c.dial(ctx, viewer, attempt)
		if err != nil {
			return nil, err
		}
		s := &socket{conn: conn, tcp: tcp, frames: bufio.NewReaderSize(conn, 1024)}
		s.life, s.end = context.WithCancel(ctx)
		if err := s.subscribe(c, viewer); err != nil {
			_ = s.Close()
			return nil, err
		}
		if c.opened != nil {
			c.opened(viewer, s)
		}
		return s, nil
	}
}

// socketData begins the messages of a socket that have values.
const socketData = `{"type":"data"`

var pong = ws.MustCompileFrame(ws.MaskFrame(ws.NewPongFrame(nil)))

// socket is the WebSocket of a viewer. Read returns each message as one line.
type socket struct {
	conn net.Conn // tcp, or TLS over it
	tcp  io.Closer
	life context.Context
	end  context.CancelFunc

	lastID  int // of the subscription, and then of the newest tap
	pending atomic.Pointer[pendingTap]

	// Only the reader uses these.
	frames  *bufio.Reader
	header  [ws.MaxHeaderSize]byte
	message []byte
	unread  []byte // the end of message
}

func (s *socket) subscribe(c socketConfig, viewer int) error {
	var handshake ws.Dialer
	address := &url.URL{Scheme: "ws", Host: "localhost", Path: "/v1/socket"}
	if c.browser {
		handshake.Header = ws.HandshakeHeaderString(offer.BrowserHeaders)
		address.RawQuery = "int64=string"
	}
	// The node sends nothing before the first message, so the dialer keeps no bytes.
	if _, _, err := handshake.Upgrade(s.conn, address); err != nil {
		return err
	}
	if err := s.authenticate(c.token, viewer); err != nil {
		return err
	}
	s.lastID++
	if err := s.send(`{"type":%q,"id":%d,"body":%s}`, c.kind, s.lastID, c.body(viewer)); err != nil {
		return err
	}
	return s.awaitData()
}

// authenticate sends a token, and renews it until the socket ends.
func (s *socket) authenticate(token minter, viewer int) error {
	if token == nil {
		return s.send(`{"type":"auth"}`)
	}
	const auth = `{"type":"auth","token":%q}`
	// Viewers have come at different times, so even a short show has its share of renewals.
	wait := rand.N(tokenRenewal)
	err := s.send(auth, token(viewer, wait+tokenLife-tokenRenewal))
	go func() {
		for rig.Sleep(s.life, wait) == nil && s.send(auth, token(viewer, tokenLife)) == nil {
			wait = tokenRenewal
		}
	}()
	return err
}

// send writes a message in one piece, so that taps and tokens need no lock.
func (s *socket) send(format string, values ...any) error {
	frame, err := ws.CompileFrame(ws.MaskFrameInPlace(ws.NewTextFrame(fmt.Appendf(nil, format, values...))))
	if err == nil {
		_, err = s.conn.Write(frame)
	}
	return err
}

// next reads a message. Nodes do not fragment them.
func (s *socket) next() error {
	header, err := ws.ReadHeaderBuffer(s.frames, s.header[:])
	if err != nil {
		return err
	}
	if header.OpCode == ws.OpPing { // those of a node have no payload
		if _, err := s.conn.Write(pong); err != nil {
			return err
		}
		return s.next()
	}
	if header.OpCode != ws.OpText {
		return fmt.Errorf("the socket has ended after %s", s.message)
	}
	s.message = slices.Grow(s.message[:0], int(header.Length)+1)[:header.Length]
	if _, err := io.ReadFull(s.frames, s.message); err != nil {
		return err
	}
	s.answerTap(s.message)
	s.unread = append(s.message, '\n')
	return nil
}

// awaitData waits for the first values, which Read then returns.
func (s *socket) awaitData() error {
	for {
		if err := s.next(); err != nil {
			return err
		}
		if bytes.HasPrefix(s.message, []byte(socketData)) {
			return nil
		}
		if bytes.HasPrefix(s.message, []byte(`{"type":"error"`)) {
			return errors.New(string(s.message))
		}
	}
}

func (s *socket) Read(to []byte) (int, error) {
	if len(s.unread) == 0 {
		if err := s.next(); err != nil {
			return 0, err
		}
	}
	n := copy(to, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

func (s *socket) Close() error {
	s.end()
	return s.tcp.Close()
}
