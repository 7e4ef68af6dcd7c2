package archive

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// hold is a leader's claim to its series. See claim.go.
type hold struct {
	confirmed atomic.Pointer[time.Time] // when confirm has last succeeded

	lock      *semaphore.Weighted // guards the rest; it is held during requests
	claim     claim
	contested bool // another run may have written since the series was listed
}

func (w *Writer) pollPeriod() time.Duration { return min(w.config.Interval, pollPeriodMax) }

// poll answers the claims of other runs, and notices if the series vanishes, until ctx ends.
func (t *tenure) poll(ctx context.Context) error {
	for pause := t.pollPeriod(); sleep(ctx, pause); {
		pause = t.pollPeriod()
		if last := t.hold.confirmed.Load(); last != nil && time.Since(*last) < pause {
			pause -= time.Since(*last) // an upload has done the same
			t.report(taskRead, nil)
			continue
		}
		err := t.confirm(ctx, false)
		if endsTenure(err) {
			return err
		}
		if ctx.Err() == nil {
			t.report(taskRead, err)
		}
	}
	return nil
}

// confirm returns errTaken unless the series still belongs to this run. contested says that another
// run may have written to it.
func (t *tenure) confirm(ctx context.Context, contested bool) error {
	h := &t.hold
	if err := h.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer h.lock.Release(1)
	h.contested = h.contested || contested
	stored, err := readClaim(ctx, t.config.Store, t.name, h.claim.number)
	if err != nil {
		return err
	}
	if stored != h.claim {
		return errTaken
	}
	if err := t.answerClaims(ctx); err != nil {
		return err
	}
	if h.contested {
		if err := t.checkHead(ctx); err != nil {
			return err
		}
	}
	h.contested = false
	h.confirmed.Store(new(time.Now()))
	return nil
}

// checkHead abandons the series if another run has continued it.
func (t *tenure) checkHead(ctx context.Context) error {
	head, err := listHead(ctx, t.config.Store, t.name)
	if err != nil {
		return err
	}
	if head.last > t.inventory.newestEntry() && t.compare(head) != same {
		return t.abandon(ctx)
	}
	return nil
}

// answerClaims makes sure that the newest claim is this run's. The caller holds the lock.
func (t *tenure) answerClaims(ctx context.Context) error {
	h := &t.hold
	last := h.claim.number
	for ; ; last++ {
		next, err := readClaim(ctx, t.config.Store, t.name, last+1)
		switch {
		case err != nil:
			return err
		case next.number == 0 && last == h.claim.number:
			return nil
		case next.number == 0:
			return t.answer(ctx, last+1)
		case next.refuses(h.claim):
			return errTaken
		case next.Run == h.claim.Run:
			h.claim = next
		default:
			h.contested = true
		}
	}
}

func (t *tenure) answer(ctx context.Context, number int) error {
	if err := t.catchUp(ctx); err != nil {
		return err // a node that is cut off must not refuse its successor
	}
	answer := t.hold.claim
	answer.number = number
	if err := writeClaim(ctx, t.config.Store, t.name, answer); err != nil {
		return err
	}
	t.hold.claim = answer
	t.config.Logger.Warn("a copy of this cluster has tried to write to this cluster's folder in the archive; give the copy a different --backup-to", "series", t.name)
	return nil
}

// checkForeign abandons the series if one of the objects is of another history.
func (t *tenure) checkForeign(ctx context.Context, objects []object) error {
	if slices.ContainsFunc(objects, func(o object) bool { return t.compare(o) == different }) {
		return t.abandon(ctx)
	}
	return nil
}

// abandon makes this node begin a new series, because this one has objects that are not in its log.
func (t *tenure) abandon(ctx context.Context) error {
	if err := t.catchUp(ctx); err != nil {
		return err // a newer leader may have written them
	}
	t.abandoned.Store(t.name, true)
	return errTaken
}
