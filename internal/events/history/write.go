package history

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	// writeInterval is how often the writer looks for sealed segments, and checks the free space.
	writeInterval = 250 * time.Millisecond
	// sealIntervalMax limits the time in one segment, and so how long its oldest event outlives the
	// retention.
	sealIntervalMax = time.Hour
	// syncTimeout is how long a snapshot waits for the history's disk.
	syncTimeout = 10 * time.Second
)

// Sync makes all published events durable. If the disk fails or hangs, or ctx ends, it returns
// without that, because the history must not stop the node. A crash would then leave a gap.
func (h *History) Sync(ctx context.Context) {
	ctx, done := context.WithTimeout(ctx, syncTimeout)
	defer done()
	select {
	case h.syncs <- done:
	case <-h.life.Done():
		done()
	case <-ctx.Done():
	}
	if <-ctx.Done(); ctx.Err() == context.DeadlineExceeded {
		h.report(problemDisk, "stopped waiting for the disk to write the newest changes to the history; check the disk", ctx.Err())
	}
}

func (h *History) sealInterval() time.Duration { return min(h.config.Retention/16, sealIntervalMax) }

// write is the writer's goroutine.
func (h *History) write() {
	checks, seals := time.Tick(writeInterval), time.Tick(h.sealInterval())
	for {
		select {
		case done := <-h.syncs:
			h.flush(true)
			done()
		case <-seals:
			h.flush(true)
		case <-checks:
			h.flush(false)
		case <-h.life.Done():
			return
		}
	}
}

// flush deletes the oldest segments, if they have expired or take too much space. Then it replaces
// the sealed segments by files, until a write fails.
func (h *History) flush(seal bool) {
	h.dropExpired()
	h.mu.Lock()
	if seal {
		h.beginTail(h.tail.to)
	}
	segments, doomed := slices.Clone(h.segments), h.doomed
	h.doomed = nil
	h.mu.Unlock()
	for _, name := range doomed {
		h.report(problemDisk, "cannot delete a history file; check the disk", h.config.Files.Remove(name))
	}
	if h.dropped.Swap(false) {
		h.report(problemDisk, "dropping changes from this node's history, because they could not be written; check the disk", fmt.Errorf("more than %d MiB wait for the disk", unwrittenBytesMax>>20))
	}
	room, helps := h.diskRoom()
	segments = h.trim(segments, room)
	if !helps { // what is left of the disk is for the log
		if seal {
			h.report(problemFull, "keeping new changes only in memory, because the disk has no space for the history", h.diskIsFull())
		}
		return
	}
	for _, s := range segments {
		if s.file == "" && (h.cluster.ID() == "" || h.store(s, s.encode(h.encoder)) != nil) {
			return
		}
	}
}

// dropExpired removes the expired segments from the list, including the tail. It leaves their files to
// the writer, so readers can call it too.
func (h *History) dropExpired() {
	cutoff := h.cutoffMs()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.tail.blocks != nil && int64(h.tail.to[timeMs]) < cutoff {
		h.beginTail(h.tail.to)
	}
	h.segments = slices.DeleteFunc(h.segments, func(s *segment) bool {
		expired := int64(s.to[timeMs]) < cutoff
		if expired && s.file != "" {
			h.doomed = append(h.doomed, s.file)
		}
		return expired
	})
}

// store writes the file of a segment, and lists it instead of s.
func (h *History) store(s *segment, content []byte) error {
	stored := &segment{from: s.from, to: s.to, size: int64(len(content)), file: s.name(h.cluster.ID())}
	err := h.config.Files.Write(stored.file, content)
	if h.report(problemDisk, "cannot write a history file; check the disk", err); err == nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.drop(s)
		h.add(stored)
	}
	return err
}

// remove deletes a segment and its file.
func (h *History) remove(s *segment) {
	if h.replace(s) && s.file != "" {
		h.report(problemDisk, "cannot delete a history file; check the disk", h.config.Files.Remove(s.file))
	}
}

// replace lists other segments instead of s. It does nothing and reports false if s is not listed.
func (h *History) replace(s *segment, others ...*segment) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Contains(h.segments, s) {
		return false
	}
	h.drop(s)
	for _, other := range others {
		h.add(other)
	}
	return true
}
