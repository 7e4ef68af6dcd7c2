package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

const (
	// A new base is due after a part of the retention, but at least once a day.
	basesPerKeep  = 7
	basePeriodMax = 24 * time.Hour
	// It is also due when the log objects after it are logsPerBase times its size, and have at least
	// baseAfterBytes. This limits the time of a restore.
	logsPerBase    = 4
	baseAfterBytes = 64 << 20
	// ownerPeriod is how often an idle leader checks that the series is still its own.
	ownerPeriod = time.Hour
	// logWaitMax is how long a base waits for the entries before it. The frozen state takes memory.
	logWaitMax = 30 * time.Second
)

// tenure is the work of one leader on one series. It has three goroutines: collect, uploadLog and
// maintain. A large base takes minutes, so the log is uploaded beside it.
type tenure struct {
	*Writer
	name    string // of the series
	run     string
	queue   chan chunk
	backlog *semaphore.Weighted
	wake    chan struct{} // a chunk was uploaded; closed after the last one
	hurry   atomic.Uint64 // a base waits for the entries up to this one

	mu       sync.Mutex
	base     object   // the newest one, or the zero value
	logs     []object // those that end after base
	logBytes int64    // their size
	end      uint64   // the newest revision that can be restored, or 0
	head     uint64   // the newest entry in the series
}

// lead writes the archive. It returns nil if the Writer stops and everything is uploaded.
func (w *Writer) lead(ctx context.Context) error {
	s, run, err := w.attach(ctx)
	if err != nil {
		return err
	}
	t := &tenure{
		Writer: w, name: s.name, run: run, logs: slices.Clone(s.logs), head: s.head().last,
		queue: make(chan chunk, backlogChunksMax), backlog: semaphore.NewWeighted(backlogBytesMax), wake: make(chan struct{}, 1),
	}
	t.addBase(newest(s.bases))
	next := w.firstMissing(s)
	w.config.Logger.Info("writing the archive", "archive", w.config.Location, "series", s.name, "from", next)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return t.collect(ctx, next) })
	group.Go(func() error { return t.uploadLog(ctx) })
	group.Go(func() error { return t.maintain(ctx, t.hasExpired(s)) })
	return group.Wait()
}

// firstMissing returns the entry with which the log objects of a series continue.
func (w *Writer) firstMissing(s *series) uint64 {
	afterLogs := newest(s.logs).last + 1
	switch {
	case s.head().last == 0:
		return w.config.Machine.AppliedIndex()
	case len(s.logs) > 0 && w.config.Log.GetLog(afterLogs, new(raft.Log)) == nil:
		return afterLogs // even if a base has overtaken them
	}
	return s.head().last + 1
}

// checkOwner returns errTaken unless the series still belongs to this run.
func (t *tenure) checkOwner(ctx context.Context) error {
	owner, err := t.readOwner(ctx, t.name)
	if err == nil && owner != t.run {
		return errTaken
	}
	return err
}

func (t *tenure) put(ctx context.Context, o object, content io.Reader) error {
	return t.config.Store.Put(ctx, t.name+"/"+o.name(), content)
}

// uploadLog uploads the chunks in order, until the queue is closed.
func (t *tenure) uploadLog(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case c, more := <-t.queue:
			if !more {
				close(t.wake)
				return nil
			}
			if err := t.retry(ctx, "upload changes", func() error { return t.uploadChunk(ctx, c) }); err != nil {
				return err
			}
			t.backlog.Release(c.weight())
		}
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
}

func (t *tenure) uploadChunk(ctx context.Context, c chunk) error {
	if err := t.checkOwner(ctx); err != nil {
		return err
	}
	if err := t.put(ctx, c.object, bytes.NewReader(c.data)); err != nil {
		return err
	}
	t.metrics.uploaded(c.object)
	t.addLog(c.object)
	return nil
}

func (t *tenure) addLog(o object) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.logs, t.logBytes, t.head = append(t.logs, o), t.logBytes+o.bytes, max(t.head, o.last)
	if t.end > 0 && o.first <= t.end+1 {
		t.end = max(t.end, o.last)
		t.progress.reach(t.name, t.end)
	}
}

// addBase records the newest base. The zero value means that there is none.
func (t *tenure) addBase(base object) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.base, t.logBytes = base, 0
	t.logs = slices.DeleteFunc(t.logs, func(o object) bool { return o.last <= base.last })
	for _, o := range t.logs {
		t.logBytes += o.bytes
	}
	if base.last > 0 {
		t.end = (&series{logs: t.logs}).reach(base).Revision
	}
	t.progress.reach(t.name, t.end)
}

func (t *tenure) basePeriod() time.Duration { return min(t.config.Keep/basesPerKeep, basePeriodMax) }

// needsBase reports whether a base should be uploaded now.
func (t *tenure) needsBase() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.end == 0 || t.end < t.head:
		return true
	case t.end == t.base.last || t.isStopping():
		return false
	}
	return t.logBytes >= max(logsPerBase*t.base.bytes, baseAfterBytes) || t.node.Now().Sub(time.UnixMilli(t.base.timeMs)) >= t.basePeriod()
}

// maintain uploads bases and prunes, until the last chunk is uploaded.
func (t *tenure) maintain(ctx context.Context, pruneNow bool) error {
	prune, owner := time.NewTicker(t.basePeriod()), time.NewTicker(ownerPeriod)
	defer prune.Stop()
	defer owner.Stop()
	for more := true; ; {
		if t.needsBase() {
			if err := t.retry(ctx, "upload a base", func() error { return t.uploadBase(ctx) }); err != nil {
				return err
			}
			continue
		}
		if !more {
			return nil
		}
		if pruneNow {
			if err := t.tolerate(ctx, "prune the archive", t.prune(ctx)); err != nil {
				return err
			}
		}
		pruneNow = false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case _, more = <-t.wake:
		case <-prune.C:
			pruneNow = true
		case <-owner.C:
			if err := t.tolerate(ctx, "read the archive", t.checkOwner(ctx)); err != nil {
				return err
			}
		}
	}
}

// tolerate reports the failure of a periodic task. It returns only errors that end the tenure.
func (t *tenure) tolerate(ctx context.Context, what string, err error) error {
	if err == nil || errors.Is(err, errTaken) || ctx.Err() != nil {
		return err
	}
	t.report(what, err)
	return nil
}

// uploadBase streams the current state to the store, without a file in between.
func (t *tenure) uploadBase(ctx context.Context) error {
	if err := t.checkOwner(ctx); err != nil {
		return err
	}
	state, err := t.config.Machine.Freeze()
	if err != nil {
		return err
	}
	defer state.Release()
	var entry raft.Log
	if err := t.config.Log.GetLog(state.Index, &entry); err != nil {
		return err
	}
	base := object{kind: kindBase, first: state.Index, last: state.Index, timeMs: state.TimeMs, mark: markOf(&entry)}
	t.awaitLog(ctx, base.last)
	reader, writer := io.Pipe()
	counted := &countingWriter{to: writer}
	var encoding sync.WaitGroup
	encoding.Go(func() { writer.CloseWithError(encodeBase(counted, state.Write)) })
	err = t.put(ctx, base, reader)
	reader.CloseWithError(err)
	encoding.Wait()
	if err != nil {
		return err
	}
	base.bytes = counted.bytes
	t.metrics.uploaded(base)
	t.addBase(base)
	t.config.Logger.Info("base uploaded", "series", t.name, "revision", base.last, "bytes", base.bytes)
	return nil
}

// awaitLog waits until the entries up to a new base are uploaded. The series would otherwise have a
// gap until they are, or for ever if all nodes were lost.
func (t *tenure) awaitLog(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, logWaitMax)
	defer cancel()
	t.hurry.Store(index)
	for more := true; more && t.lacks(index); {
		select {
		case _, more = <-t.wake:
		case <-ctx.Done():
			return
		}
	}
}

// lacks reports whether a series without a gap has yet to reach an entry.
func (t *tenure) lacks(index uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.end > 0 && t.end == t.head && t.end < index
}

type countingWriter struct {
	to    io.Writer
	bytes int64
}

// Write implements io.Writer.
func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.bytes += int64(n)
	return n, err
}
