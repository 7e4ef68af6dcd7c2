package httpapi

import (
	"bytes"
	"errors"
	"io"
	"os"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"tally/counter"
)

// Maximum sizes of request bodies.
const (
	bodyBytesMax  = 64 << 10
	batchBytesMax = 1 << 20 // of batches and of watches
)

// A body larger than smallBodyBytes counts towards the node's budget, bodiesBytesMax, until the
// request is answered. If the user is rate-limited, it also counts towards userBodiesBytesMax.
const (
	smallBodyBytes     = 4 << 10
	bodiesBytesMax     = 64 << 20
	userBodiesBytesMax = 8 << 20
)

// body is the body of a request. It is read into memory first (read), then
// decoded (decode.go). It is reused for many requests.
type body struct {
	bytes.Buffer
	limited io.LimitedReader
	json    jsontext.Decoder
	notJSON bool // set by checkJSON

	unquoted []byte            // scratch buffer for unquote
	counters []counter.Counter // always empty; countersField allocates from its capacity
}

// readBody reads the body. It fails if the route requires one and there is none, or if the route
// takes none and there is one.
func (c *call) readBody() *counter.Error {
	if c.route.body == noBody {
		return c.checkNoBody()
	}
	limit := int64(bodyBytesMax)
	if c.route.body == batchBody {
		limit = batchBytesMax
	}
	if err := c.readBytes(limit); err != nil {
		return err
	}
	switch {
	case c.body.Len() == 0 && c.route.body == optionalBody:
		return nil
	case c.body.Len() == 0:
		return counter.Errorf(counter.InvalidRequest, "the body is missing; send a JSON object")
	case c.route.body == untypedBody:
		return nil
	}
	return checkContentType(c.r.Header)
}

// checkNoBody returns an error if there is a body. It reads one byte at most, because callers without
// a token can send bodies to some routes.
func (c *call) checkNoBody() *counter.Error {
	if c.r.ContentLength == 0 || c.r.Body == nil {
		return nil
	}
	if c.r.ContentLength < 0 { // unknown
		if err := c.body.readUpTo(c.r.Body, 1); err != nil || c.body.Len() == 0 {
			return err
		}
	}
	return counter.Errorf(counter.InvalidRequest, "this request takes no body; leave it out")
}

// reset makes the body ready for another request.
func (b *body) reset() {
	b.Reset()
	b.limited.R, b.counters, b.notJSON = nil, nil, false
}

// readBytes reads a body of at most limit bytes into memory.
func (c *call) readBytes(limit int64) *counter.Error {
	length := c.r.ContentLength
	switch {
	case length == 0 || c.r.Body == nil:
		return nil
	case length > limit:
		return tooLarge(limit)
	case length < 0: // unknown
		length = limit
	}
	if err := c.body.readUpTo(c.r.Body, smallBodyBytes+1); err != nil || c.body.Len() <= smallBodyBytes {
		return err
	}
	if !c.handler.bodies.Take(c.caller, length) {
		err := counter.Errorf(counter.Overloaded, "too many large bodies are being read or processed, of all callers or of yours; send it again later, or in smaller parts")
		err.RetryAfter = bodiesRetryAfter
		return err
	}
	c.bodyBytes = length
	c.body.Grow(int(length) - c.body.Len() + bytes.MinRead) // avoids repeated growth in ReadFrom
	// Reading one byte beyond the limit distinguishes a chunked body that is too long from one that
	// just fits.
	if err := c.body.readUpTo(c.r.Body, limit+1); err != nil {
		return err
	}
	if int64(c.body.Len()) > limit {
		return tooLarge(limit)
	}
	return nil
}

const bodiesRetryAfter = time.Second

// readUpTo reads until the body has limit bytes or source ends.
func (b *body) readUpTo(source io.Reader, limit int64) *counter.Error {
	b.limited = io.LimitedReader{R: source, N: limit - int64(b.Len())}
	if _, err := b.ReadFrom(&b.limited); err != nil {
		return incomplete(err)
	}
	return nil
}

// releaseBody lets other callers use the memory of a large body.
func (c *call) releaseBody() {
	if c.bodyBytes > 0 {
		c.handler.bodies.Release(c.caller, c.bodyBytes)
		c.bodyBytes = 0
	}
}

func tooLarge(limit int64) *counter.Error {
	return counter.Errorf(counter.BodyTooLarge, "the body has more than %d bytes; send less in one request", limit)
}

// incomplete returns the error for a body that could not be read to its end.
func incomplete(err error) *counter.Error {
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return counter.Errorf(counter.InvalidRequest, "the body is shorter than its Content-Length says; send all of it")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return counter.Errorf(counter.InvalidRequest, "the body took too long to arrive; send it without pauses")
	}
	return counter.Errorf(counter.InvalidRequest, "the body could not be read; send it again")
}
