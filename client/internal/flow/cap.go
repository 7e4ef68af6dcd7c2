package flow

import "sync/atomic"

const (
	// RequestsMax caps the requests in flight, because each can need a connection.
	RequestsMax = 512
	// requestsReserved is how many requests a queue can have even if another one has reached the cap.
	requestsReserved = 64
)

// Cap bounds the requests of all queues of a client.
type Cap struct {
	// Room returns how many requests the open files allow.
	Room     func() int
	requests atomic.Int64
}

// allows reports whether a queue that has own requests in flight may start another.
func (c *Cap) allows(own int) bool {
	if own == 0 {
		return true
	}
	if own < requestsReserved {
		return own < c.Room()
	}
	all := int(c.requests.Load())
	return all < RequestsMax && all < c.Room()
}
