package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/fsm"
)

const (
	// roundPeriodMax is the longest time between two rounds of maintenance.
	roundPeriodMax = time.Hour
	// restMax limits the pause after an object was read back.
	restMax = time.Second
	// missingTime is for how long the download of a missing object is repeated.
	missingTime = 500 * time.Millisecond
	// lookupsInFlight limits the concurrent requests for objects that a listing lacks.
	lookupsInFlight = 16
)

// maintainer compares the series with the inventory, reads objects back, and prunes.
type maintainer struct {
	*tenure
	intact  map[objectID]bool // the objects that were read back
	cleared time.Time         // when intact was emptied
	failing bool              // the last round has failed
	unread  objectID          // the object whose download has ended the last round, if any
}

func (t *tenure) roundPeriod() time.Duration { return min(t.basePeriod(), roundPeriodMax) }

// maintain makes a round at once and then periodically, until ctx ends.
func (t *tenure) maintain(ctx context.Context) error {
	m := maintainer{tenure: t, intact: map[objectID]bool{}, cleared: time.Now()}
	for pause := time.Duration(0); sleep(ctx, pause); {
		err := m.round(ctx)
		switch {
		case ctx.Err() != nil || t.isStopping():
			return nil
		case endsTenure(err):
			return err
		case err == nil:
			pause = t.roundPeriod()
		case m.failing:
			pause = min(2*pause, t.roundPeriod())
		default:
			pause = time.Second
		}
		m.failing = err != nil
		t.report(taskMaintain, err)
	}
	return nil
}

func (m *maintainer) round(ctx context.Context) error {
	// A node that is cut off does not know what its successor has written and pruned.
	if err := m.catchUp(ctx); err != nil {
		return err
	}
	uploads, expected := m.inventory.unreadUploads(), m.inventory.snapshot()
	listed, err := listSeries(ctx, m.config.Store, m.name, len(expected.logs))
	if err != nil {
		return err
	}
	if err := m.checkForeign(ctx, listed.without(expected)); err != nil {
		return err
	}
	old, err := m.oldBases(ctx, listed)
	if err != nil {
		return err
	}
	if err := m.noteMissing(ctx, expected.without(listed), newest(old)); err != nil {
		return err
	}
	if prunes := len(old) > 1; prunes && !m.failing || time.Since(m.cleared) >= m.basePeriod() {
		m.intact, m.cleared = map[objectID]bool{}, time.Now()
	}
	if err := m.verifyNewest(ctx); err != nil {
		return err
	}
	// Each upload is read back once, even if a new base has followed it.
	for _, o := range uploads {
		if _, err := m.verify(ctx, o); err != nil {
			return err
		}
	}
	m.inventory.markRead(uploads)
	// A full disk refuses the marker, and needs the pruning.
	return errors.Join(m.markIdle(ctx, listed), m.prune(ctx, listed, old))
}

// noteMissing reports deleted objects, except those that an earlier leader may have pruned.
func (m *maintainer) noteMissing(ctx context.Context, missing []object, oldest object) error {
	var pruned, unlisted []object
	for _, o := range missing {
		if oldest.replaces(o) {
			pruned = append(pruned, o)
		} else {
			unlisted = append(unlisted, o)
		}
	}
	m.inventory.remove(among(pruned))
	lost, err := m.findLost(ctx, unlisted)
	if err != nil {
		return err
	}
	switch len(lost) {
	case 0:
		return nil
	case 1:
		return m.discard(ctx, fmt.Sprintf("%s/%s was deleted", m.name, lost[0].name()), lost...)
	}
	return m.discard(ctx, fmt.Sprintf("%d objects were deleted from the cluster's folder of the archive (series %s)", len(lost), m.name), lost...)
}

// findLost returns the objects that cannot be downloaded. A listing proves no loss, because it can lag.
func (m *maintainer) findLost(ctx context.Context, unlisted []object) ([]object, error) {
	deadline := time.Now().Add(missingTime)
	lost := make([]object, len(unlisted))
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(lookupsInFlight)
	for i, o := range unlisted {
		lookups.Go(func() error {
			err := retryMissing(ctx, deadline, func() error {
				_, err := readFile(ctx, m.config.Store, m.name+"/"+o.name(), 0)
				return err
			})
			if errors.Is(err, fs.ErrNotExist) {
				lost[i] = o
			}
			return ignoreMissing(err)
		})
	}
	err := lookups.Wait()
	return slices.DeleteFunc(lost, func(o object) bool { return o == object{} }), err
}

// retryMissing repeats a download until it finds its file, or the deadline has passed.
func retryMissing(ctx context.Context, deadline time.Time, download func() error) error {
	for pause := retryMin; ; pause *= 2 {
		err := download()
		if !errors.Is(err, fs.ErrNotExist) || time.Now().After(deadline) {
			return err
		}
		if !sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// verifyNewest reads back what a restore of the newest state needs.
func (m *maintainer) verifyNewest(ctx context.Context) error {
	for _, o := range m.inventory.needed() {
		intact, err := m.verify(ctx, o)
		if err != nil {
			return err
		}
		if !intact {
			return m.verifyNewest(ctx) // other objects may have taken its place
		}
	}
	return nil
}

// verify reads an object back, unless it was found intact recently. It discards a corrupt one.
func (m *maintainer) verify(ctx context.Context, o object) (intact bool, err error) {
	if m.intact[o.id()] {
		return true, nil
	}
	began := time.Now()
	err = retryMissing(ctx, began.Add(missingTime), func() error { return m.readBack(ctx, o) })
	if err != nil { // one broken download proves neither a loss nor an outage
		err = m.readBack(ctx, o)
	}
	if isUnusable(err) {
		return false, m.discard(ctx, err.Error(), o)
	}
	if err != nil {
		m.unread = o.id()
		return false, err
	}
	if m.unread == o.id() { // end the warning now, because the rest of the round can take hours
		m.unread, m.failing = objectID{}, false
		m.report(taskMaintain, nil)
	}
	m.intact[o.id()] = true
	sleep(ctx, min(time.Since(began), restMax)) // leave the CPU and the network to the changes
	return true, nil
}

// discard reports objects as lost. A new base follows if the newest state has needed them.
func (m *maintainer) discard(ctx context.Context, reason string, objects ...object) error {
	if !slices.ContainsFunc(objects, m.inventory.snapshot().has) {
		return nil // reported before
	}
	// If the claim has vanished too, then a share may only be unmounted.
	if err := m.confirm(ctx, false); err != nil {
		return err
	}
	before, after := m.inventory.remove(among(objects))
	m.metrics.failures.Inc()
	m.reportLoss(reason + "; " + cmp.Or(describeLoss(before.ranges(), after.ranges()), "other objects have the same changes"))
	m.wakeBases()
	return nil
}

// describeLoss says which states are in the first ranges, but not in the second, or returns "".
func describeLoss(before, after []Range) string {
	var first, last uint64
	for _, r := range before {
		from, to := r.From.Revision, r.To.Revision
		for _, kept := range after {
			if kept.From.Revision <= from && from <= kept.To.Revision {
				from = kept.To.Revision + 1
			}
			if kept.From.Revision <= to && to <= kept.To.Revision {
				to = kept.From.Revision - 1
			}
		}
		if from > to {
			continue
		}
		if last = to; first == 0 {
			first = from
		}
	}
	if first == 0 {
		return ""
	}
	return fmt.Sprintf("states from revision %d to %d were lost", first, last)
}

// readBack checks the checksum of an object, and that it has what its name says. It builds no
// state, which would double the memory of the node.
func (t *tenure) readBack(ctx context.Context, o object) error {
	r := &reader{store: t.config.Store, series: &series{name: t.name}}
	var err error
	if o.kind == kindBase {
		err = r.readBase(ctx, o, func(content io.Reader) error { return skimBase(o, content) })
	} else if d := r.fetch(ctx, o); d.err != nil {
		return d.err
	} else if _, err = d.decode(); err != nil {
		err = r.reject(o, err)
	}
	if errors.Is(err, errVersion) { // this build could not restore it
		return &unusableError{name: r.series.path(o.name()), err: errors.New("it has an unknown version")}
	}
	return err
}

func skimBase(base object, content io.Reader) error {
	_, index, err := fsm.Identify(content)
	if err != nil {
		return err
	}
	if index != base.last {
		return fmt.Errorf("it has revision %d, not the one in its name", index)
	}
	_, err = io.Copy(io.Discard, content)
	return err
}

// markIdle records that the series is complete, although its last change is old. A reader could not
// otherwise tell an idle cluster from one whose uploads have stopped.
func (m *maintainer) markIdle(ctx context.Context, listed *series) error {
	now, applied := m.node.Now(), m.config.Machine.AppliedIndex()
	lastMs := max(listed.head().timeMs, newest(listed.markers).timeMs)
	if listed.end() != applied || m.inventory.isBroken() || now.Sub(time.UnixMilli(lastMs)) < m.roundPeriod()/4 {
		return nil
	}
	if err := m.confirm(ctx, false); err != nil {
		return err
	}
	marker := object{kind: kindIdle, first: applied, last: applied, timeMs: now.UnixMilli()}
	return m.put(ctx, marker, strings.NewReader("\n"))
}
