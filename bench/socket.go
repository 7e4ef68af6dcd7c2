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
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"tally/bench/internal/rig"
)

// A viewer's token lasts tokenLife. As in the JavaScript client, it is renewed when a quarter is left.
const (
	tokenLife    = time.Minute
	tokenRenewal = tokenLife * 3 / 4
)

// overSocket returns a door that subscribes on a WebSocket. kind is "query" or "watch".
// token is nil if the nodes need none.
func overSocket(dial dialer, kind string, body func(viewer int) string, token func(viewer int, life time.Duration) string) door {
	return func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error) {
		conn, socket, err := dial(ctx, viewer, attempt)
		if err != nil {
			return nil, err
		}
		send := func(format string, values ...any) error {
			return wsutil.WriteClientText(conn, fmt.Appendf(nil, format, values...))
		}
		// The node sends nothing before the first message, so the dialer keeps no bytes.
		_, _, err = ws.Dialer{}.Upgrade(conn, &url.URL{Scheme: "ws", Host: "localhost", Path: "/v1/socket"})
		if err == nil && token == nil {
			err = send(`{"type":"auth"}`)
		} else if err == nil {
			// Viewers have come at different times, so even a short show has its share of renewals.
			wait := rand.N(tokenRenewal)
			err = send(`{"type":"auth","token":%q}`, token(viewer, wait+tokenLife-tokenRenewal))
			go func() {
				for rig.Sleep(ctx, wait) == nil && send(`{"type":"auth","token":%q}`, token(viewer, tokenLife)) == nil {
					wait = tokenRenewal
				}
			}()
		}
		lines := &socketLines{frames: bufio.NewReaderSize(conn, 1024), socket: socket}
		if err == nil {
			err = send(`{"type":%q,"id":1,"body":%s}`, kind, body(viewer))
		}
		if err == nil {
			err = lines.awaitData()
		}
		if err != nil {
			_ = socket.Close()
			return nil, err
		}
		return lines, nil
	}
}

// socketData begins the messages of a socket that have values.
const socketData = `{"type":"data"`

// socketLines reads each message of a socket as one line.
type socketLines struct {
	frames  *bufio.Reader
	socket  net.Conn
	header  [ws.MaxHeaderSize]byte
	message []byte
	unread  []byte // the end of message
}

// next reads a message. Nodes do not fragment them.
func (s *socketLines) next() error {
	header, err := ws.ReadHeaderBuffer(s.frames, s.header[:])
	if err != nil {
		return err
	}
	if header.OpCode != ws.OpText {
		return fmt.Errorf("the socket has ended after %s", s.message)
	}
	s.message = slices.Grow(s.message[:0], int(header.Length)+1)[:header.Length]
	_, err = io.ReadFull(s.frames, s.message)
	s.unread = append(s.message, '\n')
	return err
}

// awaitData waits for the first values, which Read then returns.
func (s *socketLines) awaitData() error {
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

func (s *socketLines) Read(to []byte) (int, error) {
	if len(s.unread) == 0 {
		if err := s.next(); err != nil {
			return 0, err
		}
	}
	n := copy(to, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

func (s *socketLines) Close() error { return s.socket.Close() }
