package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/backup/objstore"
)

// A copy of a cluster's volumes has the same cluster ID, and so has a cluster whose volumes were
// rolled back. A leader continues a series only if the newest entry there is in its own log, and no
// running cluster refuses its claim. If the log no longer has that entry, the newest claim must be
// the cluster's own.

// listingLagMax is how long a new leader waits for a listing with its predecessor's last uploads.
const listingLagMax = 5 * time.Second

// attachment is a series that a leader has claimed.
type attachment struct {
	series *series
	claim  claim
	wait   time.Duration // before the first upload
	// contested means that another run has had the series, and may have written until now.
	contested bool
}

// attach returns the series that this leader writes.
func (w *Writer) attach(ctx context.Context) (a attachment, err error) {
	if err := w.catchUp(ctx); err != nil && !w.isStopping() {
		return a, err // a node that is cut off must not take the series from its successor
	}
	err = w.retry(ctx, taskOpen, func() error {
		known, promised := w.progress.expectation()
		if err := w.checkDirectory(ctx, known); err != nil {
			w.progress.retract()
			return err
		}
		chosen, err := w.awaitListing(ctx, promised)
		if err != nil {
			return err
		}
		w.reportSurprise(chosen, known.Series, promised)
		a, err = w.take(ctx, chosen)
		return err
	})
	return a, err
}

// awaitListing repeats choose while the series lacks the promised revision. A new leader cannot ask
// for the missing objects, because it does not know their names.
func (w *Writer) awaitListing(ctx context.Context, promised uint64) (candidate, error) {
	if promised <= 1 { // after a restart, no upload is known to be recent
		return w.choose(ctx)
	}
	deadline := time.Now().Add(listingLagMax)
	for {
		last := !time.Now().Before(deadline) || w.isStopping()
		c, err := w.choose(ctx)
		// If the claim has vanished, a download has already shown the loss.
		if err != nil || last || c.series.end() >= promised || w.vanished != nil {
			return c, err
		}
		w.pause(ctx, time.Second)
		if !w.node.Leading() {
			return c, errDeposed
		}
	}
}

// checkDirectory creates the directory of a first archive. Later it must exist, because a node would
// otherwise write to its own disk while a share is not mounted.
func (w *Writer) checkDirectory(ctx context.Context, known record) error {
	d, ok := w.config.Store.(*objstore.Directory)
	if !ok {
		return nil
	}
	if known.Series == "" {
		if err := w.createDirectory(ctx); err != nil {
			return err
		}
	}
	mounted, err := d.Check(ctx, known.Mounted)
	if err == nil {
		w.progress.setMounted(mounted)
	}
	return err
}

func (w *Writer) createDirectory(ctx context.Context) error {
	d, ok := w.config.Store.(*objstore.Directory)
	if !ok {
		return nil
	}
	created, err := d.Create(ctx)
	if created && d.SharesFileSystem(ctx, w.config.DataDir) {
		w.config.Logger.Warn("created the archive on the file system of the data directory, so one disk failure can destroy both; check that the volume for --backup-to is mounted", "archive", w.config.Location)
	}
	return err
}

// reportSurprise reports if the chosen series lacks what the cluster has uploaded before.
func (w *Writer) reportSurprise(c candidate, expected string, promised uint64) {
	s := c.series
	if promised > 0 { // a node remembers no revision across a restart
		promised = max(promised, s.head().last)
	}
	switch past := describeLoss(w.vanished, s.ranges()); {
	case c.isNew && numberOfSeries(s.name) > 1 && s.name != expected:
		if c.afterGap {
			w.metrics.gaps.Inc()
		}
		w.reportLoss(fmt.Sprintf("beginning a new series (a new folder in the archive), %s, from which earlier states cannot be restored; the cluster was rolled back or copied, or could not upload for a long time", s.name))
	case c.isNew && time.Now().Before(w.moveEnd):
		w.config.Logger.Info("--backup-to has changed, so continuous backup starts again in the new location", "earlier", w.loaded.Location)
	case strings.HasPrefix(expected, w.config.Machine.ClusterID()) && s.end() < promised:
		lost := "all earlier states"
		if s.end() > 0 {
			lost = fmt.Sprintf("the revisions %d to %d", s.end()+1, promised)
		}
		w.metrics.failures.Inc()
		w.reportLoss(fmt.Sprintf("the leader did not find %s in the cluster's folder of the archive (series %s); files were deleted, or the nodes do not share one archive", lost, expected))
	case past != "": // a base was on its way when the rest vanished
		w.metrics.failures.Inc()
		w.reportLoss(fmt.Sprintf("files were deleted from the cluster's folder of the archive (series %s); %s", s.name, past))
	default:
		return
	}
	w.vanished = nil
	w.progress.expect(s.name, s.end())
}

// take claims a series, unless the newest claim says the same.
func (w *Writer) take(ctx context.Context, c candidate) (attachment, error) {
	run, now := w.progress.ensureRun(), w.node.Now()
	a := attachment{series: c.series, claim: c.own, wait: c.wait}
	if c.own.number == 0 {
		a.claim = claim{Run: run, First: c.newest.number + 1, FromMs: now.Add(c.wait).UnixMilli()}
	} else {
		a.wait = min(c.wait, time.UnixMilli(c.own.FromMs).Sub(now)) // what an earlier leader has left
	}
	a.contested = a.wait > 0 || !c.isHeldBy(run)
	a.claim.PollMs, a.claim.KeepMs = w.pollPeriod().Milliseconds(), w.config.Keep.Milliseconds()
	// Another retention needs no new claim. A full store would refuse it, and so never be pruned.
	if c.own == c.newest && c.own.PollMs == a.claim.PollMs {
		a.claim = c.own
		return a, nil
	}
	a.claim.number = c.newest.number + 1
	return a, writeClaim(ctx, w.config.Store, c.series.name, a.claim)
}

// catchUp waits until this node is known to have every committed entry.
func (w *Writer) catchUp(ctx context.Context) error {
	for {
		err := w.node.CatchUp(ctx)
		switch {
		case !w.node.Leading():
			return errDeposed
		case err == nil || ctx.Err() != nil || w.isStopping():
			return err
		}
		w.pause(ctx, idlePause)
	}
}

// candidate is a series that a leader may write.
type candidate struct {
	series *series
	standing
	isNew    bool
	afterGap bool // it is new because the log has lost the end of the series before it
}

// relatedSeries returns the series with this cluster's ID, newest first.
func (w *Writer) relatedSeries(ctx context.Context) ([]string, error) {
	files, err := w.config.Store.List(ctx, "")
	clusterID := w.config.Machine.ClusterID()
	names := slices.DeleteFunc(seriesNames(files), func(name string) bool { return !strings.HasPrefix(name, clusterID) })
	slices.SortFunc(names, func(a, b string) int { return numberOfSeries(b) - numberOfSeries(a) })
	return names, err
}

// choose returns the series of this run, or else another that the log continues, or else a new one.
func (w *Writer) choose(ctx context.Context) (candidate, error) {
	names, err := w.relatedSeries(ctx)
	if err != nil {
		return candidate{}, err
	}
	number := 1
	if len(names) > 0 {
		number = numberOfSeries(names[0]) + 1
	}
	best := candidate{series: &series{name: nameOfSeries(w.config.Machine.ClusterID(), number)}, isNew: true}
	for i, name := range names {
		c, verdict, err := w.examine(ctx, name)
		switch {
		case err != nil:
			return candidate{}, err
		case verdict != different && c.isHeldBy(w.Run()):
			return c, nil
		case verdict == same && best.isNew:
			best = c
		case verdict == unknown && i == 0:
			best.afterGap = true
		}
	}
	return best, nil
}

func (w *Writer) examine(ctx context.Context, name string) (c candidate, _ verdict, err error) {
	if _, abandoned := w.abandoned.Load(name); abandoned {
		return c, different, nil
	}
	if c.series, err = listSeries(ctx, w.config.Store, name, 0); err != nil {
		return c, different, err
	}
	if c.standing, err = readStanding(ctx, w.config.Store, c.series, w.Run()); err != nil || c.refused {
		return c, different, err
	}
	head := c.series.head()
	if head.last > w.config.Machine.AppliedIndex() {
		err = w.catchUp(ctx) // a newer leader may have written this
	}
	return c, w.compare(head), err
}

// A verdict says whether a series ends with an entry of this node's history.
type verdict int

const (
	same verdict = iota
	different
	unknown // the log no longer has that entry
)

func (w *Writer) compare(head object) verdict {
	var entry raft.Log
	switch {
	case head.last == 0:
		return same
	case head.last > w.config.Machine.AppliedIndex():
		return different
	case w.config.Log.GetLog(head.last, &entry) != nil:
		return unknown
	case markOf(&entry) != head.mark:
		return different
	}
	return same
}
