package bulk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/counter"
)

// MergeMemory is for how long a cluster remembers what a merge has added.
const MergeMemory = 7 * 24 * time.Hour

const mergesInFlight = 16

// Merge adds a table to what a cluster has, while clients keep counting. Plain counts are added. A
// user's contributions are added unless newer ones supersede them.
type Merge struct {
	Table   *Table
	Cluster MergeCluster
	Keys    MergeKeys
	// ID names the merge. Within MergeMemory, merges with one ID add each counter and user once.
	ID string
	// Named means that the user has chosen the ID, and so has said how the merge relates to earlier ones.
	Named bool
	IDs   MergeIDs

	// batchesShift means that a row will expire, so a later run of the same file has other batches.
	batchesShift bool
}

// MergeIDs says which deduplication IDs a merge stores. Each batch always has one, so the same file
// counts once. The others are for a later run of an edited file.
type MergeIDs int

const (
	// AllIDs stores one for each counter and user.
	AllIDs MergeIDs = iota
	// fewIDs stores one for the plain counts of a group, and none for choices. See Fit.
	fewIDs
	// BatchIDs stores no others, so an edited file can count twice.
	BatchIDs
)

// MergeCluster is the part of client.Client that a merge uses.
type MergeCluster interface {
	Cluster
	Contributions(ctx context.Context, group, user string, keys ...string) (counter.Reading, error)
	Backup(ctx context.Context, to io.Writer) error
}

// Merged counts rows by what has become of them.
type Merged struct {
	Added      int `json:"added"`
	Superseded int `json:"superseded"` // by their user's contributions in the cluster
	Repeated   int `json:"repeated"`   // that an earlier run has handled
	Expired    int `json:"-"`          // since the file was read; the command reports them as skipped
}

func (m Merged) rows() int { return m.Added + m.Superseded + m.Repeated + m.Expired }

// Check returns an error if rows cannot be added, if the token may not add them, or if they may repeat
// the rows of another merge. It changes nothing.
func (m Merge) Check(ctx context.Context) error {
	var problems Problems
	for rows := range runs(m.Table.rows, sameCounter) {
		if total := totalOf(rows); total != nil && !plainCount(rows).IsInt64() {
			problems.addf(total, "without its contributions, %s does not fit a signed 64-bit integer; correct the total", total.what())
		}
	}
	if err := problems.err(); err != nil {
		return err
	}
	if err := m.checkLevel(ctx); err != nil {
		return err
	}
	return m.eachBatch(ctx, func(batch mergeBatch) error {
		operations, owners := batch.operations(time.Now().UnixMilli())
		err := m.Cluster.CheckBatch(ctx, operations)
		if owner, named := refusedOwner(err, owners); named {
			return refusalAt(batch, owner, err)
		}
		if err != nil || m.Named {
			return err
		}
		return m.checkMarks(ctx, batch)
	})
}

// checkLevel sends a condition that always holds. CheckBatch does not look at the cluster level, and
// a token with limited permissions may not read it.
func (m Merge) checkLevel(ctx context.Context) error {
	if len(m.Table.rows) == 0 {
		return nil
	}
	anyValue := counter.Bounds{}.WithMin(math.MinInt64)
	_, err := m.Cluster.Batch(ctx, []counter.Operation{{Kind: counter.Require, Group: m.Table.rows[0].Group, All: true, Bounds: anyValue}})
	return err
}

// Write adds the rows. Call it on the Merge that Fit returns.
// After an error other than *Incomplete, nothing was changed.
func (m Merge) Write(ctx context.Context, progress Progress) (Merged, error) {
	var (
		mu      sync.Mutex
		all     Merged
		changed bool // or may have
	)
	err := m.eachBatch(ctx, func(batch mergeBatch) error {
		var done Merged
		repeated, err := m.dropMerged(ctx, &batch)
		if err == nil {
			done, err = m.send(ctx, m.toWrite(batch))
		}
		mu.Lock()
		defer mu.Unlock()
		changed = changed || err == nil || errors.Is(err, counter.OutcomeUnknown)
		all.Added += done.Added
		all.Superseded += done.Superseded
		all.Expired += done.Expired
		all.Repeated += repeated + done.Repeated
		progress(all.rows(), len(m.Table.rows))
		return err
	})
	if err != nil && changed {
		return all, &Incomplete{all.rows(), err}
	}
	return all, err
}

// send applies a batch. A refusal by once or require corrects one addition, and the batch is sent again.
func (m Merge) send(ctx context.Context, batch mergeBatch) (done Merged, _ error) {
	var nowMs int64
	for len(batch.additions) > 0 {
		nowMs = time.Now().UnixMilli()
		operations, owners := batch.operations(nowMs)
		marks := m.newMarks(&batch)
		for _, k := range marks { // they come last, so that a refusal names the merge's own IDs first
			operations, owners = append(operations, k.first()), append(owners, anyMark)
		}
		_, err := m.Cluster.Batch(ctx, operations)
		if err == nil {
			batch.handled.add(marks)
			break
		}
		switch owner, named := refusedOwner(err, owners); {
		case !named:
			return done, err
		case errors.Is(err, counter.AlreadyApplied) && owner == wholeBatch:
			done.Repeated += batch.drop(0, len(batch.additions))
		case errors.Is(err, counter.AlreadyApplied) && owner == anyMark:
			if err := m.markAgain(ctx, marks); err != nil {
				return done, err
			}
			batch.handled.add(marks)
		case errors.Is(err, counter.AlreadyApplied):
			done.Repeated += batch.drop(owner, owner+1)
		case errors.Is(err, counter.ConditionFailed):
			a := &batch.additions[owner]
			current, err := m.Cluster.Contributions(ctx, a.rows[0].Group, a.rows[0].User)
			if err != nil {
				return done, refusalAt(batch, owner, err)
			}
			a.reconciled = m.Keys.reconcile(a.rows, current.Contributions)
		default:
			return done, refusalAt(batch, owner, err)
		}
	}
	for _, a := range batch.additions {
		live := len(a.live(nowMs))
		done.Added += live
		done.Expired += len(a.added()) - live
		done.Superseded += len(a.rows) - len(a.added())
	}
	return done, nil
}

// refusedOwner returns the owner of the operation that err names, if it names one.
func refusedOwner[Owner any](err error, owners []Owner) (owner Owner, named bool) {
	if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Operation != nil && *refusal.Operation < len(owners) {
		return owners[*refusal.Operation], true
	}
	return owner, false
}

// refusalAt adds the line of the file to err.
func refusalAt(batch mergeBatch, owner int, err error) error {
	if owner == wholeBatch || owner == anyMark {
		owner = 0
	}
	return fmt.Errorf("%s: %w", batch.additions[owner].rows[0].place(), err)
}

// eachBatch calls send for several parts of the table at a time, until one call fails or ctx ends. It
// waits for the calls in flight, so that their outcomes are known.
func (m Merge) eachBatch(ctx context.Context, send func(mergeBatch) error) error {
	sends, running := errgroup.WithContext(ctx)
	sends.SetLimit(mergesInFlight)
	for rows := range m.Table.parts() {
		sends.Go(func() error {
			for batch := range m.batchesOf(rows) {
				if err := running.Err(); err != nil {
					return err
				}
				if err := send(batch); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return sends.Wait()
}
