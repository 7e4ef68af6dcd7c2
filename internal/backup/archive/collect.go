package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"tally/fsm"
)

const (
	// collectPause is the time between two reads of a busy log. The entries are then still in its cache.
	collectPause = 20 * time.Millisecond
	// A chunk is uploaded early if it has this many entries or bytes. Raft keeps about 100,000
	// entries, so a new leader still has those that its predecessor has not uploaded.
	chunkEntries = 32768
	chunkBytes   = 4 << 20
	// chunkBytesMax ends a chunk of a backlog, although the state hash at its end is not known.
	chunkBytesMax = 2 * chunkBytes
	// backlogBytesMax limits the memory of the chunks that wait for the store. Later entries stay in
	// the log until Raft deletes them.
	backlogBytesMax  = 64 << 20
	backlogChunksMax = 256
)

// chunk is a log object in memory.
type chunk struct {
	object
	data []byte
}

// weight is the part of the backlog that a chunk takes.
func (c chunk) weight() int64 {
	return min(max(c.bytes, backlogBytesMax/backlogChunksMax), backlogBytesMax)
}

// collector turns the applied entries into chunks.
type collector struct {
	*tenure
	encoder *zstd.Encoder
	next    uint64 // the first entry that has not been read
	lastCut time.Time

	// The chunk that is being filled:
	entries []byte
	count   uint64
	last    raft.Log
	timeMs  int64
}

// collect fills the queue with the entries from next on. It closes the queue when the Writer stops.
func (t *tenure) collect(ctx context.Context, next uint64) error {
	encoder, err := newEncoder(nil)
	if err != nil {
		return err
	}
	c := collector{tenure: t, encoder: encoder, next: next}
	for ctx.Err() == nil {
		if !t.node.Leading() {
			return errDeposed
		}
		stopping, before := t.isStopping(), c.next
		state := t.config.Machine.StateHash()
		if err := c.read(ctx, state.Index); err != nil {
			return err
		}
		if stopping || c.isDue() {
			if err := c.cut(ctx, state.Hash); err != nil {
				return err
			}
		}
		switch {
		case stopping:
			close(t.queue)
			return nil
		case c.next > before:
			t.pause(ctx, collectPause)
		default:
			t.pause(ctx, idlePause)
		}
	}
	return ctx.Err()
}

// isDue reports whether the chunk should be uploaded. While another one waits, it may as well grow.
func (c *collector) isDue() bool {
	if c.count >= chunkEntries || len(c.entries) >= chunkBytes || c.next-c.count <= c.hurry.Load() {
		return true
	}
	return time.Since(c.lastCut) >= c.config.Interval && len(c.queue) == 0
}

// read adds the entries up to applied.
func (c *collector) read(ctx context.Context, applied uint64) error {
	var entry raft.Log
	for c.next <= applied {
		if len(c.entries) >= chunkBytesMax {
			if err := c.cut(ctx, ""); err != nil {
				return err
			}
		}
		err := c.config.Log.GetLog(c.next, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			return c.skip(ctx)
		}
		if err != nil {
			return err
		}
		c.entries = appendEntry(c.entries, &entry)
		c.last, c.timeMs = entry, max(c.timeMs, fsm.TimeOf(&entry))
		c.count++
		c.next++
	}
	return nil
}

// skip continues with the newest entry, because Raft has deleted the next one. The upload of the
// following chunk leads to a new base.
func (c *collector) skip(ctx context.Context) error {
	if err := c.cut(ctx, ""); err != nil {
		return err
	}
	next := max(c.next+1, c.config.Machine.AppliedIndex())
	c.metrics.gaps.Inc()
	c.reportLoss(fmt.Sprintf("the archive has a gap from revision %d to %d, because the log was compacted before its upload; these revisions cannot be restored, and later ones only after a new base backup has been uploaded; check why uploads were slow or failing", c.next, next-1))
	c.next, c.lastCut = next, time.Time{}
	return nil
}

// cut queues the chunk, unless it is empty. It waits while the backlog is full.
func (c *collector) cut(ctx context.Context, hash string) error {
	if c.count == 0 {
		return nil
	}
	done := chunk{data: encodeLog(c.encoder, c.entries, hash)}
	done.object = object{
		kind: kindLog, first: c.next - c.count, last: c.next - 1, mark: markOf(&c.last),
		timeMs: cmp.Or(c.timeMs, c.config.Machine.TimeMs()), bytes: int64(len(done.data)),
	}
	if err := c.backlog.Acquire(ctx, done.weight()); err != nil {
		return err
	}
	c.queue <- done
	c.entries, c.count, c.lastCut = c.entries[:0], 0, time.Now()
	return nil
}
