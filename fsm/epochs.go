package fsm

import "slices"

// epochs tracks which parts of a copy-on-write collection are shared with a frozen view. Each part
// is tagged with the epoch in which it was created, and each freeze starts a new epoch. A shared
// part must be copied before it is changed. The caller is responsible for locking.
type epochs struct {
	current uint64   // epoch assigned to new parts
	shared  uint64   // parts of this and older epochs are shared with a view
	views   []uint64 // epochs of the views that are in use
}

func newEpochs() epochs { return epochs{current: 1} }

// isShared reports whether a view may share a part of the given epoch.
func (e *epochs) isShared(epoch uint64) bool { return epoch <= e.shared }

// freeze marks all existing parts as shared with a new view and returns the view's epoch.
func (e *epochs) freeze() uint64 {
	epoch := e.current
	e.views = append(e.views, epoch)
	e.shared = epoch
	e.current++
	return epoch
}

// thaw releases the view with the given epoch. Call it exactly once for each view.
func (e *epochs) thaw(epoch uint64) {
	at := slices.Index(e.views, epoch)
	e.views = slices.Delete(e.views, at, at+1)
	e.shared = 0
	if len(e.views) > 0 {
		e.shared = slices.Max(e.views)
	}
}
