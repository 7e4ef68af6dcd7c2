package watch

// Skip makes the next Poll return a reset for each group with more than backlogMax unread revisions, and
// reports whether there is such a group. Only revisions with watched events count. The other groups lose
// no event, even if the batch then exceeds Config.BatchEventsMax. A prefix watcher never skips.
func (w *Watcher) Skip(backlogMax int) bool {
	for i := range w.subscriptions {
		s := &w.subscriptions[i]
		if s.chain != w.hub.all && !s.needsReset && s.hasMoreThan(backlogMax, w.position) {
			s.needsReset, w.skipping = true, true
		}
	}
	return w.skipping
}

// hasMoreThan reports whether more than limit revisions after position have watched events.
func (s *subscription) hasMoreThan(limit int, position uint64) bool {
	revisions, counted := 0, uint64(0)
	for r := s.chain.newest.Load(); r != nil && r.revision > position && revisions <= limit; r = r.older.Load() {
		if r.revision != counted && s.countIn(r) > 0 {
			revisions++
			counted = r.revision
		}
	}
	return revisions > limit
}
