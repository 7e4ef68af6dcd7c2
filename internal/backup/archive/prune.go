package archive

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// oldBases returns the bases from before the retention. The newest of them must stay.
func (m *maintainer) oldBases(ctx context.Context, s *series) ([]object, error) {
	if old := m.basesOlderThan(s, m.config.Keep); len(old) <= 1 {
		return old, nil
	}
	keep, err := m.longestKeep(ctx)
	return m.basesOlderThan(s, keep), err
}

// basesOlderThan returns the bases that are old by the clocks of both the cluster and the store. One
// clock that is ahead would otherwise delete the whole past.
func (m *maintainer) basesOlderThan(s *series, keep time.Duration) []object {
	ageMs := (keep + m.roundPeriod()).Milliseconds() // so that a restore of the oldest time can finish
	nowMs := m.earliestNowMs()
	// The newest file shows the time of the store, unless the store is full.
	knowsStore := s.storedMs != 0 && m.Status().Error == ""
	for i, base := range s.bases {
		if nowMs-base.pastMs(nowMs) < ageMs || knowsStore && s.storedMs-base.storedMs < keep.Milliseconds() {
			return s.bases[:i]
		}
	}
	return s.bases
}

// earliestNowMs returns the time by the slowest clock. Log time stays ahead long after the clocks
// were corrected. A jump of this machine's clock counts only after one retention.
func (m *maintainer) earliestNowMs() int64 {
	now := time.Now()
	m.steady = steadyClock(m.steady, now, m.config.Keep)
	return min(m.node.Now().UnixMilli(), now.UnixMilli(), m.steady.UnixMilli()+now.Sub(m.steady).Milliseconds())
}

// steadyClock returns the reading of the clock from which monotonic time is counted: now, unless
// the clock has jumped ahead since the last one.
func steadyClock(last, now time.Time, patience time.Duration) time.Time {
	elapsed := now.Sub(last)
	if jump := now.Round(0).Sub(last) - elapsed; jump > clockSkewMax && elapsed < patience {
		return last
	}
	return now
}

// longestKeep returns the longest retention of the clusters whose past is in this series: this one,
// and those with the same ID that have begun a later series.
func (m *maintainer) longestKeep(ctx context.Context) (time.Duration, error) {
	names, err := m.relatedSeries(ctx)
	if err != nil {
		return 0, err
	}
	keep := m.config.Keep
	for _, name := range names {
		if numberOfSeries(name) <= numberOfSeries(m.name) {
			continue
		}
		first, err := readClaim(ctx, m.config.Store, name, 1)
		if err != nil {
			return 0, err
		}
		if m.earliestNowMs() < first.FromMs+first.KeepMs {
			keep = max(keep, time.Duration(first.KeepMs)*time.Millisecond)
		}
	}
	return keep, nil
}

// prune deletes what no state within the retention needs.
func (m *maintainer) prune(ctx context.Context, s *series, old []object) error {
	// The base that becomes the oldest must be intact, because nothing can replace it afterwards.
	for ; len(old) > 0; old = old[:len(old)-1] {
		kept := old[len(old)-1]
		if !slices.ContainsFunc(s.bases, kept.replaces) && !slices.ContainsFunc(s.logs, kept.replaces) && len(m.leftovers(s, kept)) == 0 {
			return nil
		}
		intact, err := m.verify(ctx, kept)
		if err != nil {
			return err
		}
		if intact {
			return m.deleteBefore(ctx, s, kept)
		}
	}
	return nil
}

// leftovers returns the temporary files and the markers that can go if a base is the oldest.
func (m *maintainer) leftovers(s *series, kept object) (names []string) {
	for _, name := range s.temporary {
		if o, _, _ := parseName(name); o.last <= kept.last {
			names = append(names, name)
		}
	}
	// Markers stay for the retention too, because a bucket may lock them for that long.
	nowMs := m.earliestNowMs()
	for _, marker := range s.markers {
		if nowMs-marker.pastMs(nowMs) > (m.config.Keep + m.roundPeriod()).Milliseconds() {
			names = append(names, marker.name())
		}
	}
	return names
}

func (m *maintainer) deleteBefore(ctx context.Context, s *series, kept object) error {
	if err := m.confirm(ctx, false); err != nil {
		return err
	}
	m.inventory.remove(func(o object) bool { return kept.replaces(o) && s.has(o) })
	m.wakeBases() // the inventory lacks kept if an earlier leader has uploaded it late
	// Bases go first, oldest first, so the rest of the series has no gap if this is interrupted.
	deleted := 0
	for o := range s.objects() {
		if !kept.replaces(o) {
			continue
		}
		if err := m.delete(ctx, s.path(o.name())); err != nil {
			return err
		}
		deleted++
	}
	for _, name := range m.leftovers(s, kept) {
		if err := m.delete(ctx, s.path(name)); err != nil {
			return err
		}
	}
	if deleted > 0 {
		m.config.Logger.Info("deleted files from the archive that --backup-keep no longer needs", "series", s.name, "files", deleted, "oldest", kept.end().String())
	}
	return nil
}

func (m *maintainer) delete(ctx context.Context, path string) error {
	if err := m.config.Store.Delete(ctx, path); err != nil {
		return fmt.Errorf("delete %s: %w", path, err)
	}
	return nil
}
