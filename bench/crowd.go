package main

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"tally/bench/internal/rig"
)

// A crowd are viewers of the counter "likes", which begins at 0 and only increases by 1.
type crowd struct {
	*streams
	replaced func(old int64) // called when a viewer gets a newer number
	messages atomic.Int64    // after the first message of each stream
	resets   atomic.Int64    // among these messages
	shown    []atomic.Int64
}

// gather returns when all viewers have their streams.
func gather(ctx context.Context, viewers int, open door, replaced func(old int64)) (c *crowd, err error) {
	c = &crowd{replaced: replaced, shown: make([]atomic.Int64, viewers)}
	c.streams, err = openStreams(ctx, viewers, open, c.show)
	return c, err
}

func (c *crowd) show(viewer int, message []byte, first bool) {
	likes, isReset := likesIn(message)
	if !first {
		c.messages.Add(1)
		if isReset {
			c.resets.Add(1)
		}
	}
	if old := c.shown[viewer].Load(); likes > old {
		c.replaced(old)
		c.shown[viewer].Store(likes)
	}
}

// likesIn returns the newest value of the counter "likes" in a message, 0 if it has none. It decodes
// no JSON, because the viewers would then need more CPU than the nodes.
func likesIn(message []byte) (likes int64, isReset bool) {
	const beforeValue = `"key":"likes","value":`
	_, events, _ := bytes.Cut(message, []byte(`"events":[`))
	isReset = bytes.HasPrefix(events, []byte(`{"type":"reset"`))
	var digits []byte
	if last := bytes.LastIndex(events, []byte(beforeValue)); last >= 0 {
		digits = events[last+len(beforeValue):]
	} else {
		_, digits, _ = bytes.Cut(message, []byte(`"likes":`))
	}
	digits = bytes.TrimPrefix(digits, []byte(`"`)) // with int64=string
	for i := 0; i < len(digits) && '0' <= digits[i] && digits[i] <= '9'; i++ {
		likes = likes*10 + int64(digits[i]-'0')
	}
	return likes, isReset
}

// await waits until every viewer shows at least this many likes.
func (c *crowd) await(ctx context.Context, likes int64) error {
	deadline := time.Now().Add(2 * awaitTimeout)
	for viewer := 0; viewer < len(c.shown); {
		if shown := c.shown[viewer].Load(); shown >= likes {
			viewer++
		} else if time.Now().After(deadline) {
			return fmt.Errorf("viewer %d shows %d likes instead of %d", viewer, shown, likes)
		} else if err := rig.Sleep(ctx, 10*awaitInterval); err != nil {
			return err
		}
	}
	return nil
}
