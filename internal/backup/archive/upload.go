package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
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
	// logWaitMax is how long a base waits for the entries before it. The frozen state takes memory.
	logWaitMax = 30 * time.Second
)

// tenure is the work of one leader on one series. Its goroutines are collect, poll, uploadLog,
// uploadBases and maintain. A large base takes minutes, so the log is uploaded beside it.
type tenure struct {
	*Writer
	name      string // of the series
	hold      hold
	inventory *inventory

	queue   chan chunk
	backlog *semaphore.Weighted
	drained chan struct{} // closed when the last chunk is uploaded
	wake    chan struct{} // the inventory has changed
	hurry   atomic.Uint64 // a base waits for the entries up to this one
}

// lead writes the archive. It returns nil if the Writer stops and everything is uploaded.
func (w *Writer) lead(ctx context.Context) error {
	a, err := w.attach(ctx)
	w.vanished = nil
	if err != nil {
		return err
	}
	w.moveEnd = time.Time{}
	w.progress.clearFailures()
	next := w.firstMissing(a.series)
	t := &tenure{
		Writer: w, name: a.series.name, hold: hold{lock: semaphore.NewWeighted(1), claim: a.claim}, inventory: newInventory(a.series, &w.progress),
		queue: make(chan chunk, backlogChunksMax), backlog: semaphore.NewWeighted(backlogBytesMax),
		drained: make(chan struct{}), wake: make(chan struct{}, 1),
	}
	w.config.Logger.Info("this node now uploads the continuous backup to the archive", "archive", w.config.Location, "series", t.name, "from", next)
	group, ctx := errgroup.WithContext(ctx)
	background, finish := context.WithCancel(ctx)
	defer finish()
	group.Go(func() error { return t.collect(ctx, next) })
	group.Go(func() error { return t.poll(background) })
	group.Go(func() error {
		defer finish()
		if err := t.awaitAnswer(ctx, a); err != nil {
			return err
		}
		group.Go(func() error { return t.uploadLog(ctx) })
		if !t.isStopping() { // a copy that has shortened its wait must not prune
			group.Go(func() error { return t.maintain(background) })
		}
		return t.uploadBases(ctx)
	})
	if err = group.Wait(); errors.Is(err, errTaken) {
		w.progress.retract()
		w.vanished = t.inventory.snapshot().ranges()
	}
	return err
}

// awaitAnswer gives a running cluster the time to refuse the claim.
func (t *tenure) awaitAnswer(ctx context.Context, a attachment) error {
	if !a.contested {
		return nil
	}
	end := time.Now().Add(min(a.wait, stopWaitMax))
	t.waitEnd.Store(&end)
	t.pause(ctx, a.wait)
	sleep(ctx, time.Until(end))
	return t.retry(ctx, taskOpen, func() error { return t.confirm(ctx, true) })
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

func (t *tenure) put(ctx context.Context, o object, content io.Reader) error {
	return t.config.Store.Put(ctx, t.name+"/"+o.name(), content)
}

// findName returns o with a name that overwrites nothing, and whether the store already has it. An
// attempt whose response was lost may have stored it. If a corrupt object has the name, the time in
// the name moves by a millisecond.
func (t *tenure) findName(ctx context.Context, o object) (_ object, stored bool, err error) {
	for ; ; o.timeMs++ {
		err := t.readBack(ctx, o)
		if errors.Is(err, fs.ErrNotExist) {
			return o, false, nil
		}
		if !isUnusable(err) {
			return o, err == nil, err
		}
	}
}

// uploadLog uploads the chunks in order, until the queue is closed.
func (t *tenure) uploadLog(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case c, more := <-t.queue:
			if !more {
				close(t.drained)
				return nil
			}
			if err := t.uploadChunk(ctx, c); err != nil {
				return err
			}
			t.backlog.Release(c.weight())
			t.wakeBases()
		}
	}
}

func (t *tenure) uploadChunk(ctx context.Context, c chunk) error {
	sent := false
	err := t.retry(ctx, taskLog, func() error {
		if err := t.confirm(ctx, false); err != nil {
			return err
		}
		if sent {
			named, stored, err := t.findName(ctx, c.object)
			if c.object = named; stored || err != nil {
				return err
			}
		}
		sent = true
		return t.put(ctx, c.object, bytes.NewReader(c.data))
	})
	if err == nil {
		t.metrics.uploaded(c.object)
		t.inventory.add(c.object)
	}
	return err
}

func (t *tenure) wakeBases() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

func (t *tenure) basePeriod() time.Duration { return min(t.config.Keep/basesPerKeep, basePeriodMax) }

// needsBase reports whether a base should be uploaded now.
func (t *tenure) needsBase() bool {
	return t.inventory.isBroken() || !t.isStopping() && t.inventory.hasOutgrownBase(t.node.Now().Add(-t.basePeriod()))
}

// uploadBases uploads a base whenever one is due, until the last chunk is uploaded.
func (t *tenure) uploadBases(ctx context.Context) error {
	ticker := time.NewTicker(t.roundPeriod())
	defer ticker.Stop()
	for more := true; ; {
		for t.needsBase() {
			if err := t.retry(ctx, taskBase, func() error { return t.uploadBase(ctx) }); err != nil {
				return err
			}
		}
		if !more {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.drained:
			more = false
		case <-t.wake:
		case <-ticker.C:
		}
	}
}

// uploadBase streams the current state to the store, without a file in between.
func (t *tenure) uploadBase(ctx context.Context) error {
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
	if err := t.confirm(ctx, false); err != nil {
		return err
	}
	base, stored, err := t.findName(ctx, base)
	if err == nil && !stored {
		base.bytes, err = t.putBase(ctx, base, state.Write)
	}
	if err != nil {
		return err
	}
	t.metrics.uploaded(base)
	t.inventory.add(base)
	t.config.Logger.Info("uploaded a base backup to the archive", "series", t.name, "revision", base.last, "bytes", base.bytes)
	return nil
}

func (t *tenure) putBase(ctx context.Context, base object, write func(io.Writer) error) (bytes int64, err error) {
	reader, writer := io.Pipe()
	counted := &countingWriter{to: writer}
	var encoding sync.WaitGroup
	encoding.Go(func() { writer.CloseWithError(encodeBase(counted, write)) })
	err = t.put(ctx, base, reader)
	reader.CloseWithError(err)
	encoding.Wait()
	return counted.bytes, err
}

// awaitLog waits until the entries up to a new base are uploaded. The series would otherwise have a
// gap until they are, or for ever if all nodes were lost.
func (t *tenure) awaitLog(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, logWaitMax)
	defer cancel()
	t.hurry.Store(index)
	for t.inventory.lacks(index) {
		select {
		case <-t.wake:
		case <-t.drained:
			return
		case <-ctx.Done():
			return
		}
	}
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
