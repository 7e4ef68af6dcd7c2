package httpapi

import (
	"tally/counter"
	"tally/httpapi/internal/decode"
)

// Maximum sizes of request bodies.
const (
	bodyBytesMax  = 64 << 10
	batchBytesMax = 1 << 20 // of batches and of watches
	// A body larger than smallBodyBytes counts towards a budget until the request is answered.
	smallBodyBytes = 4 << 10
)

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
	if err := c.body.ToUTF8(); err != nil {
		return err
	}
	switch {
	case c.body.Len() == 0 && c.route.body == optionalBody:
		return nil
	case c.body.Len() == 0:
		return c.explainBody(counter.Errorf(counter.InvalidRequest, "the body is missing; send a JSON object"))
	case c.route.body == untypedBody:
		return nil
	}
	if c.route.body == optionalBody && c.body.StandsForNone() {
		c.body.Buffer.Reset()
	}
	return c.explainBody(decode.CheckContentType(c.r.Header))
}

// checkNoBody returns an error if there is a body. It reads one byte at most, because callers without
// a token can send bodies to some routes.
func (c *call) checkNoBody() *counter.Error {
	if c.r.ContentLength == 0 || c.r.Body == nil {
		return nil
	}
	if c.r.ContentLength < 0 { // unknown
		if err := c.body.ReadUpTo(c.r.Body, 1); err != nil || c.body.Len() == 0 {
			return err
		}
	}
	return counter.Errorf(counter.InvalidRequest, "this request takes no body, and would ignore it; send it without a body, not even {}, [] or null; GET /openapi.yaml lists its parameters")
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
	if err := c.body.ReadUpTo(c.r.Body, smallBodyBytes+1); err != nil || c.body.Len() <= smallBodyBytes {
		return err
	}
	if c.exchange == nil { // a socket has reserved the memory before it read the message
		if err := c.body.ReadLargeRequest(c.r.Body, length, c.chargeBody); err != nil {
			c.releaseBody()
			return err
		}
	}
	// Reading one byte beyond the limit distinguishes a chunked body that is too long from one that
	// just fits.
	if err := c.body.ReadUpTo(c.r.Body, limit+1); err != nil {
		return err
	}
	if int64(c.body.Len()) > limit {
		return tooLarge(limit)
	}
	return nil
}

// chargeBody counts more bytes of a large body towards the budget.
func (c *call) chargeBody(bytes int64) *counter.Error {
	err := c.handler.service.Bodies.Take(&c.caller, bytes)
	if err == nil {
		c.bodyBytes += bytes
	}
	return err
}

// releaseBody lets other callers use the memory of a large body.
func (c *call) releaseBody() {
	if c.bodyBytes > 0 {
		c.handler.service.Bodies.Release(&c.caller, c.bodyBytes)
		c.bodyBytes = 0
	}
}

func tooLarge(limit int64) *counter.Error {
	return counter.Errorf(counter.BodyTooLarge, "the body has more than %d bytes; send less in one request", limit)
}
