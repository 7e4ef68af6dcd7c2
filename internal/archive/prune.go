package archive

import (
	"context"
	"io"
	"slices"
	"time"
)

// graceMax is added to the retention, so that a restore of the oldest time can finish.
const graceMax = time.Hour

// oldBases returns the bases from before the retention. The newest of them must stay.
func (t *tenure) oldBases(s *series) []object {
	limit := t.node.Now().Add(-t.config.Keep - min(t.basePeriod(), graceMax)).UnixMilli()
	if young := slices.IndexFunc(s.bases, func(o object) bool { return o.timeMs > limit }); young >= 0 {
		return s.bases[:young]
	}
	return s.bases
}

func (t *tenure) hasExpired(s *series) bool { return len(t.oldBases(s)) > 1 }

// prune deletes what no state within the retention needs.
func (t *tenure) prune(ctx context.Context) error {
	t.mu.Lock()
	end := t.end
	t.mu.Unlock()
	s, err := listSeries(ctx, t.config.Store, t.name)
	if err != nil {
		return err
	}
	if s.end() < end {
		return errTaken // looking again leads to a new base
	}
	// The base that becomes the oldest must be intact, because nothing can replace it afterwards.
	r := &reader{store: t.config.Store, series: s}
	for t.hasExpired(s) {
		kept := newest(t.oldBases(s))
		err := r.readBase(ctx, kept, func(content io.Reader) error {
			_, err := io.Copy(io.Discard, content)
			return err
		})
		if err == nil {
			return t.deleteBefore(ctx, s, kept)
		}
		if !isUnusable(err) {
			return err
		}
		t.report("verify a base", err)
	}
	return nil
}

// deleteBefore deletes the objects that a base replaces. It begins with the oldest, so the rest of
// the series has no gap if it is interrupted.
func (t *tenure) deleteBefore(ctx context.Context, s *series, kept object) error {
	if err := t.checkOwner(ctx); err != nil {
		return err
	}
	var names []string
	for _, base := range s.bases {
		if base.last < kept.last {
			names = append(names, base.name())
		}
	}
	for _, log := range s.logs {
		if log.last <= kept.last {
			names = append(names, log.name())
		}
	}
	for _, name := range s.temporary {
		if o, _ := parseName(name); o.last <= kept.last {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if t.isStopping() {
			return nil
		}
		if err := t.config.Store.Delete(ctx, s.path(name)); err != nil {
			return err
		}
	}
	t.config.Logger.Info("archive pruned", "series", s.name, "files", len(names), "oldest", kept.end().String())
	return nil
}
