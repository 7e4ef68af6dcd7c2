package encode

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"tally/counter"
)

// A client has WriteTimeout to read each piece of a reply. So a slow client gets even a
// long reply, and one that does not read loses its connection.
const (
	WriteTimeout  = 10 * time.Second
	pieceBytesMax = 64 << 10
)

// Header values that all replies share. Nothing changes them.
var (
	JSONType    = []string{"application/json"}
	ProblemType = []string{"application/problem+json"}
	StreamType  = []string{"text/event-stream"}
	TextType    = []string{"text/plain; charset=utf-8"}
	BinaryType  = []string{"application/octet-stream"}
	YAMLType    = []string{"application/yaml"}
	// NoStore keeps a reply out of all caches. Some CDNs obey only one of its two words.
	NoStore = []string{"private, no-store"}
)

// WritePieces writes a reply in pieces, and calls bound before each piece except the first.
func WritePieces(w io.Writer, reply []byte, bound func()) error {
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

// SetQuota tells a caller how much of its call limit is left, in the header fields of
// draft-ietf-httpapi-ratelimit-headers-11, sections 3 and 4:
//
//	RateLimit-Policy: "mutations";q=20;w=5
//	RateLimit: "mutations";r=17;t=3
//
// This means: 20 mutations in any 5 seconds, of which 17 are left for the next 3 seconds. Seconds
// are rounded up as for Retry-After, which must not be less than t (section 6).
func SetQuota(header http.Header, q *counter.Quota) {
	if q == nil {
		return
	}
	header["Ratelimit-Policy"] = []string{fmt.Sprintf("%q;q=%d;w=%d", q.Name, q.CallsMax, int64(q.Window.Seconds()))}
	header["Ratelimit"] = []string{fmt.Sprintf("%q;r=%d;t=%d", q.Name, q.Remaining, RetryAfterSeconds(q.RetryAfter))}
}

// RetryAfterSeconds rounds up, because a retry that comes too early fails.
func RetryAfterSeconds(wait time.Duration) int64 {
	return max(1, int64((wait+time.Second-1)/time.Second))
}

// BufferBytesMax is the capacity of the largest buffer that is kept for reuse.
const BufferBytesMax = 64 << 10
