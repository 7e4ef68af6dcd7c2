package httpapi

import (
	"io"
	"net/http"
	"strconv"
	"time"

	"tally/counter"
)

// A client has writeTimeout to read each piece of a reply. So a slow client gets even a
// long reply, and one that does not read loses its connection.
const (
	writeTimeout  = 10 * time.Second
	pieceBytesMax = 64 << 10
)

// Header values that all replies share. Nothing changes them.
var (
	jsonType    = []string{"application/json"}
	problemType = []string{"application/problem+json"}
	streamType  = []string{"text/event-stream"}
	textType    = []string{"text/plain; charset=utf-8"}
	binaryType  = []string{"application/octet-stream"}
	yamlType    = []string{"application/yaml"}
	noStore     = []string{"no-store"} // a cached counter would be wrong
)

func (c *call) replyJSON() *counter.Error { return c.reply(http.StatusOK, jsonType) }

// replyText adds a newline to the text in c.out and sends it.
func (c *call) replyText(status int) *counter.Error {
	c.out = append(c.out, '\n')
	return c.reply(status, textType)
}

// reply sends c.out. It always returns nil, because a client that has disconnected
// cannot be told of an error.
func (c *call) reply(status int, contentType []string) *counter.Error {
	return c.replyWith(status, contentType, c.out)
}

// replyWith is like reply, but sends body.
func (c *call) replyWith(status int, contentType []string, body []byte) *counter.Error {
	header := c.w.Header()
	header["Cache-Control"] = noStore
	if contentType != nil {
		header["Content-Type"] = contentType
		header["Content-Length"] = []string{strconv.Itoa(len(body))}
	}
	if c.caller.UnderLimit() {
		setBusy(c.r, false) // the client can block the write by not reading
	}
	c.status = status
	c.boundWrite()
	c.w.WriteHeader(status)
	if len(body) > 0 && c.r.Method != http.MethodHead {
		_ = writePieces(c.w, body, c.boundWrite)
	}
	return nil
}

// writePieces writes a reply in pieces, and calls bound before each piece except the first.
func writePieces(w io.Writer, reply []byte, bound func()) error {
	for len(reply) > pieceBytesMax {
		if _, err := w.Write(reply[:pieceBytesMax]); err != nil {
			return err
		}
		reply = reply[pieceBytesMax:]
		bound()
	}
	_, err := w.Write(reply)
	return err
}

// boundWrite sets the write deadline. The error is ignored, because only the
// ResponseWriters of tests have no deadlines.
func (c *call) boundWrite() {
	_ = http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(writeTimeout))
}
