package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"tally/fsm"
)

const (
	// downloadsAhead is how many log objects are fetched while one is applied.
	downloadsAhead = 8
	// batchEntries is how many entries are applied in one call, which keeps all of their results.
	batchEntries = 256
)

// unusableError means that an object is corrupt or gone, whereas the store works.
type unusableError struct {
	name string
	err  error
}

// Error implements error.
func (e *unusableError) Error() string { return fmt.Sprintf("%s is corrupt: %v", e.name, e.err) }

// Unwrap returns the reason.
func (e *unusableError) Unwrap() error { return e.err }

func isUnusable(err error) bool { return errors.As(err, new(*unusableError)) }

// reader reads the objects of a series. It rejects those that are unusable.
type reader struct {
	store    Store
	series   *series
	problems []error // one for each rejected object
	observed observation

	progress    Progress // may be nil
	done, total int64
}

// Progress is told how many bytes of a series have been read, and about how many will be.
type Progress func(done, total int64)

// plan adds a base to what will be read, and its log objects up to the entry last or the target.
func (r *reader) plan(base object, last uint64, until Until) {
	r.total += base.bytes
	for o := range r.series.chain(base.last) {
		if o.last > last || !until.includes(o.first, o.timeMs) {
			return
		}
		r.total += o.bytes
	}
}

func (r *reader) advance(bytes int) {
	r.done += int64(bytes)
	if r.progress != nil {
		r.progress(r.done, max(r.done, r.total))
	}
}

// reject excludes an object. It returns an unusableError, unless this build is too old for the object.
func (r *reader) reject(o object, reason error) error {
	name := r.series.path(o.name())
	if errors.Is(reason, errVersion) || errors.Is(reason, fsm.ErrUnknownLevel) {
		return fmt.Errorf("%s: %w", name, reason)
	}
	err := &unusableError{name: name, err: reason}
	r.series.reject(o)
	r.problems = append(r.problems, err)
	return err
}

// readBase passes the content of a base to use.
func (r *reader) readBase(ctx context.Context, base object, use func(io.Reader) error) error {
	file, err := r.store.Get(ctx, r.series.path(base.name()))
	if errors.Is(err, fs.ErrNotExist) {
		return r.reject(base, err)
	}
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read
	source := &sourceReader{ctx: ctx, from: file, advance: r.advance}
	content, err := decompress(source)
	if err == nil {
		err = errors.Join(use(content), content.Close())
	}
	switch {
	case source.err != nil:
		return source.err
	case err != nil:
		return r.reject(base, err)
	}
	return nil
}

// sourceReader remembers a failure of the store, so that it is not mistaken for corruption.
type sourceReader struct {
	ctx     context.Context
	from    io.Reader
	advance func(bytes int)
	err     error
}

// Read implements io.Reader.
func (r *sourceReader) Read(p []byte) (int, error) {
	if r.err = r.ctx.Err(); r.err != nil {
		return 0, r.err
	}
	n, err := r.from.Read(p)
	r.advance(n)
	if err != io.EOF {
		r.err = err
	}
	return n, err
}

// replay is a state machine that began with a base. After an error it cannot continue.
type replay struct {
	*reader
	machine *fsm.Machine
	failure error  // why the machine has stopped
	reached uint64 // the last entry that was applied, which may be one of Raft's own
}

// load begins a replay. The machine verifies the state hash of the base.
func (r *reader) load(ctx context.Context, base object) (*replay, error) {
	p := &replay{reader: r, reached: base.last}
	p.machine = fsm.NewMachine(fsm.Config{Fatal: func(err error) { p.failure = err }})
	return p, r.readBase(ctx, base, func(content io.Reader) error {
		if err := p.machine.Restore(io.NopCloser(content)); err != nil {
			return err
		}
		if index := p.machine.AppliedIndex(); index != base.last {
			return fmt.Errorf("it has revision %d, not the one in its name", index)
		}
		return nil
	})
}

// run applies entries until it has passed the target, and returns the state at the target. It
// continues to the next state hash, so that the result is verified. The state is nil if the entries
// end before the target.
func (p *replay) run(ctx context.Context, until Until) (state *fsm.Frozen, err error) {
	if until.Revision == p.reached {
		return p.machine.Freeze()
	}
	for p.canContinue() {
		for d := range p.download(ctx, p.reached) {
			if d.err != nil {
				return nil, d.err
			}
			p.advance(len(d.data))
			content, err := d.decode()
			if err != nil {
				if err = p.reject(d.object, err); !isUnusable(err) {
					return nil, err
				}
				break // another leader may have uploaded the same entries
			}
			if state, err = p.apply(content, until, state); err != nil {
				return nil, p.reject(d.object, err)
			}
			if state != nil && content.hash != "" {
				return state, nil
			}
		}
	}
	return state, nil
}

func (p *replay) canContinue() bool {
	_, found := p.series.next(p.reached)
	return found
}

// apply applies the new entries of an object. If state is nil, it takes it at the target.
func (p *replay) apply(content logContent, until Until, state *fsm.Frozen) (_ *fsm.Frozen, err error) {
	entries := content.entries[p.reached+1-content.entries[0].Index:]
	if state == nil {
		count := until.count(entries)
		p.applyAll(entries[:count])
		if entries = entries[count:]; p.failure == nil && (len(entries) > 0 || p.reached == until.Revision) {
			state, err = p.machine.Freeze()
		}
	}
	p.applyAll(entries)
	if err = errors.Join(err, p.failure); err != nil {
		return nil, err
	}
	if hash := p.machine.StateHash().Hash; content.hash != "" && hash != content.hash {
		return nil, fmt.Errorf("its entries lead to the state hash %s, but the cluster had %s", hash, content.hash)
	}
	return state, nil
}

func (p *replay) applyAll(entries []raft.Log) {
	batch := make([]*raft.Log, 0, batchEntries)
	for part := range slices.Chunk(entries, batchEntries) {
		batch = batch[:0]
		for i := range part {
			batch = append(batch, &part[i])
		}
		p.observed.apply(p.machine, batch)
	}
	p.reached += uint64(len(entries))
}

// download is a log object that has been fetched. It stays compressed until it is needed.
type download struct {
	object  object
	data    []byte
	missing bool
	err     error // of the store
}

func (d download) decode() (logContent, error) {
	if d.missing {
		return logContent{}, fs.ErrNotExist
	}
	return decodeLog(d.object, d.data)
}

func (r *reader) fetch(ctx context.Context, o object) download {
	data, err := readFile(ctx, r.store, r.series.path(o.name()), logBytesMax)
	return download{object: o, data: data, missing: errors.Is(err, fs.ErrNotExist), err: ignoreMissing(err)}
}

// download yields the chain after an index. That can be long, so it fetches several objects at a time.
func (r *reader) download(ctx context.Context, after uint64) iter.Seq[download] {
	return func(yield func(download) bool) {
		var fetching sync.WaitGroup
		defer fetching.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var ahead []chan download
		for o := range r.series.chain(after) {
			done := make(chan download, 1)
			fetching.Go(func() { done <- r.fetch(ctx, o) })
			ahead = append(ahead, done)
			if len(ahead) < downloadsAhead {
				continue
			}
			if !yield(<-ahead[0]) {
				return
			}
			ahead = ahead[1:]
		}
		for _, done := range ahead {
			if !yield(<-done) {
				return
			}
		}
	}
}
