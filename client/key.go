package client

import (
	"crypto/rand"
	"encoding/binary"
	"sync/atomic"
	"time"
	"uuid"
)

// clock is the clock for idempotency keys. It is the machine's clock until a node refuses a key
// because of its time; then it follows the node's clock.
type clock struct {
	offset atomic.Int64 // added to the machine's clock, in nanoseconds
}

// set sets the clock to a server time in Unix milliseconds.
func (c *clock) set(serverTimeMs int64) {
	c.offset.Store(int64(time.Until(time.UnixMilli(serverTimeMs))))
}

func (c *clock) now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

// NewIdempotencyKey returns a new key for [IdempotencyKey]: a UUIDv7 with the cluster's time, as
// far as the client knows it.
func (c *Client) NewIdempotencyKey() string { return newUUIDv7(c.clock.now()) }

// newUUIDv7 returns a UUID of version 7 (RFC 9562, section 5.7). Unlike uuid.NewV7, it takes the
// time from its caller.
//
//	 0             5 6             7 8             9          15
//	+---------------+---------------+---------------+-----------+
//	| Unix time, ms | 0111 | random | 10 | random   |  random   |
//	+---------------+---------------+---------------+-----------+
func newUUIDv7(now time.Time) string {
	var id uuid.UUID
	_, _ = rand.Read(id[6:]) // it never fails: see package crypto/rand
	var ms [8]byte
	binary.BigEndian.PutUint64(ms[:], uint64(max(0, now.UnixMilli())))
	copy(id[:6], ms[2:])
	id[6] = 0x70 | id[6]&0x0f
	id[8] = 0x80 | id[8]&0x3f
	return id.String()
}
