package command

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/gobwas/ws"
)

// socket relays a WebSocket, and treats its requests like those over HTTP. To lose a response, it
// breaks the connection.
type socket struct {
	net.Conn // the command's end
	proxies  *Proxies
	node     io.Closer
	relays   sync.WaitGroup

	mu      sync.Mutex
	pending map[int64]forwarded // by the ID of the request
}

// socketMessage has the fields of requests and responses.
type socketMessage struct {
	Type, Method, Path string
	ID                 int64
	Status             int
	Body               json.RawMessage
}

// relaySocket returns the connection that the command gets in place of the node's.
func (p *Proxies) relaySocket(node io.ReadWriteCloser) *socket {
	outer, inner := net.Pipe()
	s := &socket{Conn: outer, proxies: p, node: node, pending: map[int64]forwarded{}}
	s.relays.Go(func() {
		relayFrames(node, inner, s.onRequest)
		_, _ = io.Copy(io.Discard, inner) // the node's last messages may still be on their way
	})
	s.relays.Go(func() {
		defer inner.Close()
		relayFrames(inner, node, s.onResponse)
	})
	return s
}

// Close ends the connection, and the requests that have no response.
func (s *socket) Close() error {
	s.Conn.Close()
	err := s.node.Close()
	s.relays.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, request := range s.pending {
		s.proxies.end(request)
	}
	clear(s.pending)
	return err
}

func (s *socket) onRequest(m socketMessage) (forward bool) {
	r, err := http.NewRequest(m.Method, m.Path, bytes.NewReader(m.Body))
	if m.Type != "request" || err != nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending[m.ID] = s.proxies.begin(r)
	return true
}

func (s *socket) onResponse(m socketMessage) (forward bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	request, found := s.pending[m.ID]
	if m.Type != "response" || !found {
		return true
	}
	delete(s.pending, m.ID)
	lost := s.proxies.respond(request, m.Status)
	s.proxies.end(request)
	return !lost
}

// relayFrames copies frames unchanged, until a connection fails or inspect returns false. It calls
// inspect before it copies the last frame of a message.
func relayFrames(to io.Writer, from io.Reader, inspect func(socketMessage) (forward bool)) {
	var text []byte // of the current message
	for {
		var frame bytes.Buffer
		header, payload, err := readFrame(io.TeeReader(from, &frame))
		if err != nil {
			return
		}
		if header.OpCode.IsData() {
			text = append(text, payload...)
		}
		if header.OpCode.IsData() && header.Fin {
			var m socketMessage
			_ = json.Unmarshal(text, &m) // the receiver validates the message
			text = nil
			if !inspect(m) {
				return
			}
		}
		if _, err := frame.WriteTo(to); err != nil {
			return
		}
	}
}

// readFrame returns the unmasked payload. Unlike ws.ReadFrame, it allocates only what arrives.
func readFrame(r io.Reader) (ws.Header, []byte, error) {
	header, err := ws.ReadHeader(r)
	if err != nil {
		return header, nil, err
	}
	var payload bytes.Buffer
	_, err = io.CopyN(&payload, r, header.Length)
	if header.Masked {
		ws.Cipher(payload.Bytes(), header.Mask, 0)
	}
	return header, payload.Bytes(), err
}
