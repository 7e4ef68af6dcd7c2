package audience

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
)

type transport string

const (
	socket transport = "socket"
	stream transport = "stream"
	poll   transport = "long poll"
)

var transports = []transport{socket, stream, poll, socket}

const (
	// pollSettles is the time in which a tab's second long poll reaches a node. Before that, the node
	// cannot notice that the tab is closed.
	pollSettles = time.Second
	// reconnectAfter is near the end of the three seconds in which a client replaces a lost socket.
	reconnectAfter = 2600 * time.Millisecond
	// origin is that of all requests. The door decides where they go.
	origin = "http://localhost"
)

// A tab keeps a user present, with a ttl that outlasts the test.
type tab struct {
	kind   transport
	opened time.Time
	query  string
	client *http.Client
	ctx    context.Context
	cancel context.CancelFunc
	silent atomic.Bool

	mu     sync.Mutex
	conn   net.Conn // the newest
	socket *websocket.Conn
}

// openTab returns when the tab has its first values.
func openTab(t *testing.T, door Door, kind transport, group, user string) (_ *tab, err error) {
	b := &tab{kind: kind, query: fmt.Sprintf(`{"reads":[{"group":%q,"present":"viewers","user":%q,"ttl":"1h"}]}`, group, user)}
	b.ctx, b.cancel = context.WithCancel(t.Context())
	b.client = clientOf(t, func() (net.Conn, error) {
		conn, err := door()
		if err != nil {
			return nil, err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.conn = conn
		return &tabConn{conn, b}, nil
	})
	switch kind {
	case socket:
		err = b.openSocket()
	case stream:
		err = b.openStream()
	case poll:
		err = b.openPoll()
	}
	b.opened = time.Now()
	return b, err
}

func (b *tab) openSocket() error {
	conn, _, err := websocket.Dial(b.ctx, origin+"/v1/socket", &websocket.DialOptions{HTTPClient: b.client})
	if err != nil {
		return err
	}
	b.mu.Lock()
	b.socket = conn
	b.mu.Unlock()
	for _, exchange := range [][2]string{{`{"type":"auth"}`, `"ready"`}, {`{"type":"query","id":1,"body":` + b.query + `}`, `"ttl"`}} {
		if err := conn.Write(b.ctx, websocket.MessageText, []byte(exchange[0])); err != nil {
			return err
		}
		if _, answer, err := conn.Read(b.ctx); err != nil || !strings.Contains(string(answer), exchange[1]) {
			return errors.Join(err, fmt.Errorf("the socket has answered %q", answer))
		}
	}
	go func() {
		var err error
		for err == nil { // reading answers pings
			_, _, err = conn.Read(b.ctx)
		}
		b.mu.Lock()
		wanted := b.socket != nil
		b.mu.Unlock()
		select {
		case <-time.After(reconnectAfter):
			if wanted {
				_ = b.openSocket() // after an error, the viewer is missing from the count
			}
		case <-b.ctx.Done():
		}
	}()
	return nil
}

func (b *tab) openStream() error {
	body, err := post(b.ctx, b.client, "", "text/event-stream", b.query)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(body)
	for !strings.Contains(lines.Text(), `"ttl"`) {
		if !lines.Scan() {
			return errors.Join(lines.Err(), io.ErrUnexpectedEOF)
		}
	}
	go func() { _, _ = io.Copy(io.Discard, body) }()
	return nil
}

// openPoll leaves a second poll waiting. The result of a presence never changes, so there is no third.
func (b *tab) openPoll() error {
	var first struct{ Version string }
	if err := postJSON(b.ctx, b.client, "?wait=5m", b.query, &first); err != nil {
		return err
	}
	go func() { _ = postJSON(b.ctx, b.client, "?wait=5m&version="+first.Version, b.query, &first) }()
	return nil
}

// close does what a browser does when a tab is closed.
func (b *tab) close() {
	b.mu.Lock()
	conn := b.socket
	b.socket = nil
	b.mu.Unlock()
	if conn != nil {
		_ = conn.Close(websocket.StatusGoingAway, "") // the node may close the connection first
	}
	b.cancel()
}

// silence makes the tab answer nothing any more, and returns its connection, which stays open.
func (b *tab) silence() net.Conn {
	b.silent.Store(true)
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.conn
}

// tabConn delivers nothing to a tab that is silent.
type tabConn struct {
	net.Conn
	tab *tab
}

func (c *tabConn) Read(to []byte) (int, error) {
	n, err := c.Conn.Read(to)
	if !c.tab.silent.Load() {
		return n, err
	}
	if c.tab.kind == socket { // as the buffers of a proxy would, so that only pings can notice
		_, _ = io.Copy(io.Discard, c.Conn)
	}
	<-c.tab.ctx.Done()
	return 0, net.ErrClosed
}
