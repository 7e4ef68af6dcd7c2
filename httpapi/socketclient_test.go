package httpapi_test

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/overload/connlimit"
)

// The tests of sockets use coder/websocket, which shares no code with the node's library.

// pipes is a listener for virtual time. Its connections have no buffers, so a client that does not
// read blocks the node at once.
type pipes struct {
	accepted chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

func newPipes() *pipes { return &pipes{accepted: make(chan net.Conn), closed: make(chan struct{})} }

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.accepted:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// A port is a server to which tests open sockets.
type port struct {
	t    testing.TB
	url  string
	dial func() (net.Conn, error)
}

// pipePort serves a handler in memory.
func pipePort(t testing.TB, handler http.Handler, connectionsMax int) port {
	return pipePortOf(t, httpapi.ServerConfig{Handler: handler, Budget: connlimit.NewBudget(connectionsMax)})
}

func pipePortOf(t testing.TB, config httpapi.ServerConfig) port {
	listener := newPipes()
	config.Listener = listener
	server := httpapi.Open(config)
	t.Cleanup(func() { _ = server.Close() })
	return listener.port(t)
}

func (p *pipes) port(t testing.TB) port {
	return port{t, "ws://localhost/v1/socket", func() (net.Conn, error) {
		client, node := net.Pipe()
		p.accepted <- node
		return client, nil
	}}
}

// handshake returns a socket, or nil and the status. headers are names and values in turn.
func (p port) handshake(headers ...string) (*socketClient, int) {
	p.t.Helper()
	header := http.Header{}
	for i := 0; i < len(headers); i += 2 {
		header.Set(headers[i], headers[i+1])
	}
	c := &socketClient{t: p.t}
	transport := &http.Transport{DialContext: func(context.Context, string, string) (conn net.Conn, err error) {
		c.raw, err = p.dial()
		return c.raw, err
	}}
	defer transport.CloseIdleConnections()
	conn, response, err := websocket.Dial(p.t.Context(), p.url, &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}, HTTPHeader: header})
	if response == nil {
		p.t.Fatal(err)
	}
	if err != nil {
		return nil, response.StatusCode
	}
	conn.SetReadLimit(-1)
	c.conn = conn
	p.t.Cleanup(func() { _ = conn.CloseNow() })
	return c, response.StatusCode
}

// connect returns a socket that has sent nothing.
func (p port) connect() *socketClient {
	p.t.Helper()
	c, status := p.handshake()
	if c == nil {
		p.t.Fatalf("the handshake got %d", status)
	}
	return c
}

// open returns a socket that is ready. authorization is a header, or "" for no token.
func (p port) open(authorization string) *socketClient {
	p.t.Helper()
	c := p.connect()
	c.auth(authorization)
	c.want(`"type":"ready"`)
	return c
}

type socketClient struct {
	t    testing.TB
	conn *websocket.Conn
	raw  net.Conn
}

type socketMessage struct {
	Type       string
	ID         int64
	RetryAfter int
	Cluster    string
	Data       json.RawMessage
	Error      *problem
	Requests   int
	Status     int
	Headers    map[string]string
	Body       json.RawMessage
	text       string
}

func (c *socketClient) send(text string) {
	c.t.Helper()
	if err := c.conn.Write(c.t.Context(), websocket.MessageText, []byte(text)); err != nil {
		c.t.Fatalf("sending %.100s: %v", text, err)
	}
}

func (c *socketClient) auth(authorization string) {
	c.t.Helper()
	if authorization == "" {
		c.send(`{"type":"auth"}`)
	} else {
		c.send(`{"type":"auth","token":"` + strings.TrimPrefix(authorization, "Bearer ") + `"}`)
	}
}

// read returns the next message of any type.
func (c *socketClient) read() (m socketMessage, err error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	_, data, err := c.conn.Read(ctx)
	if err != nil {
		return m, err
	}
	m.text = string(data)
	decoder := json.NewDecoder(strings.NewReader(m.text))
	decoder.DisallowUnknownFields()
	return m, decoder.Decode(&m)
}

// next returns the next message other than progress.
func (c *socketClient) next() socketMessage {
	c.t.Helper()
	for range 100 {
		m, err := c.read()
		if err != nil {
			c.t.Fatalf("got %.200s and %v", m.text, err)
		}
		if m.Type != "progress" {
			return m
		}
	}
	c.t.Fatal("only progress comes")
	return socketMessage{}
}

// want checks that the next message has all of the texts.
func (c *socketClient) want(texts ...string) socketMessage {
	c.t.Helper()
	m := c.next()
	for _, text := range texts {
		if !strings.Contains(m.text, text) {
			c.t.Fatalf("got %.500s, want %s", m.text, text)
		}
	}
	return m
}

// wantError checks that the next message ends a subscription, or the socket if id is 0.
func (c *socketClient) wantError(id int64, code counter.Code) socketMessage {
	c.t.Helper()
	m := c.want(`"type":"error"`, `"code":"`+string(code)+`"`)
	if temporary := m.Error.Status == 429 || m.Error.Status >= 500; m.ID != id || temporary != (m.RetryAfter > 0) {
		c.t.Fatalf("got %s, want the ID %d", m.text, id)
	}
	return m
}

// wantClose checks that the node closes the socket, after nothing but progress.
func (c *socketClient) wantClose(status websocket.StatusCode) {
	c.t.Helper()
	m, err := c.read()
	for i := 0; err == nil && m.Type == "progress" && i < 100; i++ {
		m, err = c.read()
	}
	if websocket.CloseStatus(err) != status {
		c.t.Fatalf("got %.200s and %v, want %v", m.text, err, status)
	}
}
