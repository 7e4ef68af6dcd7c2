package redisapi

import (
	"time"

	"tally/counter"
)

// The end of a connection. A client that gets no reply to a command sees a broken connection, and
// some clients then repeat the whole pipeline, with the commands that succeeded. So the server first
// waits for the rest of the pipeline, and refuses each of its commands.

const (
	// A pipeline has ended when nothing arrives for pipelineTimeout. A client that never pauses gets
	// its replies after restTimeout.
	pipelineTimeout = 10 * time.Millisecond
	restTimeout     = 100 * time.Millisecond
	// From longPipelineBytes on, a pipeline can take several round trips, so the server waits
	// longPipelineTimeout for each part, and lingerTimeout in all.
	longPipelineBytes   = 4 << 10
	longPipelineTimeout = 250 * time.Millisecond
	// lingerTimeout is how long a client has to close its side after the server has.
	lingerTimeout = 2 * time.Second
)

// end sends the last replies, and refuses the commands that are still arriving. reason is nil if
// they get no replies, as after QUIT.
func (c *connection) end(reason error) {
	if !c.pipeline.isStranger() {
		c.markIdle()
	}
	unanswered := 0
	if reason != nil && !c.pipeline.isStranger() {
		unanswered = c.skipRest()
	}
	if c.refuse(unanswered, reason) {
		c.linger(lingerTimeout)
	}
}

// endAtShutdown is end for a connection that has no replies left to send. An idle client does not
// close its side, and must not delay the shutdown.
func (c *connection) endAtShutdown() {
	if c.pipeline.isStranger() {
		return
	}
	unanswered := c.skipRest()
	switch {
	case unanswered > 0 || c.filled > 0:
		if c.refuse(unanswered, counter.Errorf(counter.ShuttingDown, "the node is stopping; repeat this on another node")) {
			c.linger(lingerTimeout)
		}
	case time.Since(c.replied) < lingerTimeout: // the last replies may be unread, and a reset would drop them
		c.linger(longPipelineTimeout)
	}
}

// skipRest reads until the client pauses, and returns the number of its commands. It sends nothing,
// because many clients read only after they have written the whole pipeline.
func (c *connection) skipRest() (commands int) {
	began, received := time.Now(), c.received
	if !c.pipeline.pipelined {
		received = 0
	}
	var arguments []string
	for {
		pause, limit := pipelineTimeout, restTimeout
		if received >= longPipelineBytes || c.filled > 0 {
			pause, limit = longPipelineTimeout, lingerTimeout
		}
		pause = min(pause, limit-time.Since(began))
		if pause <= 0 || c.filled >= CommandBytesMax || !c.readBefore(time.Now().Add(pause)) {
			return commands
		}
		received += c.received
		text := string(c.buffer[:c.filled])
		for size := -1; size != 0; text = text[size:] {
			var err error
			if arguments, size, err = parseCommand(text, arguments[:0]); err != nil {
				return commands
			}
			if size > 0 && len(arguments) > 0 {
				commands++
			}
		}
		c.filled = copy(c.buffer, text)
	}
}

// refuse sends the pending replies, and then the reason count times. It reports whether the client
// has taken them.
func (c *connection) refuse(count int, reason error) bool {
	p := &c.pipeline
	var reply []byte
	if count > 0 {
		reply = appendFailure(nil, reason)
	}
	for sent := 0; ; {
		for ; sent < count && len(p.out) < replyBytesMax; sent++ {
			p.out = append(p.out, reply...)
		}
		if !c.send() {
			c.Abort()
			return false
		}
		if sent == count {
			return true
		}
	}
}

// linger closes the writing side of the connection, and discards what the client still sends, until
// it closes its side or pauses. If a connection is closed with unread bytes, the client can lose the
// last replies.
func (c *connection) linger(pause time.Duration) {
	if half, ok := c.Conn.Conn.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
		return
	}
	for end := time.Now().Add(lingerTimeout); time.Now().Before(end); {
		c.filled = 0
		if !c.readBefore(time.Now().Add(min(pause, time.Until(end)))) {
			return
		}
	}
}

// readBefore appends to the buffer, and reports whether any bytes arrived before end.
func (c *connection) readBefore(end time.Time) bool {
	c.makeRoom()
	for range 2 { // Shutdown can interrupt one read by overwriting its deadline
		_ = c.SetReadDeadline(end)
		if c.received, _ = c.Read(c.buffer[c.filled:]); c.received > 0 { // receive notices a broken connection
			c.filled += c.received
			return true
		}
	}
	return false
}
