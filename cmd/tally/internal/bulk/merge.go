package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"tally/client"
	"tally/counter"
)

const (
	// MergeMemory is for how long a merge can be resumed after its first run began.
	MergeMemory = 7 * 24 * time.Hour
	// mergeIDMemory is for how long its ID stays taken. A late run is thus refused, instead of adding the
	// rows whose requests the cluster has forgotten.
	mergeIDMemory  = 365 * 24 * time.Hour
	mergesInFlight = 16
)

// Merge adds a table to what a cluster has, while clients keep counting.
//
// Its ID names one file. Before its first write, a merge records its ID together with a digest of its
// requests (mergeid.go). Each request has a deduplication ID (mergeplan.go), so another run of the same
// merge applies only the requests that are missing.
type Merge struct {
	Table   *Table
	Cluster MergeCluster
	Keys    Keys
	ID      string
}

// MergeCluster is the part of client.Client that a merge uses.
type MergeCluster interface {
	Cluster
	Query(ctx context.Context, parts ...client.Part) (client.QueryResult, error)
}

// Merged counts rows by what has become of them.
type Merged struct {
	Added      int `json:"added"`
	Superseded int `json:"superseded"` // by a counter, a user's choice or a better value in the cluster
	Repeated   int `json:"repeated"`   // that an earlier run has handled
	Expired    int `json:"-"`          // the command reports them as skipped
}

func (m Merged) rows() int { return m.Added + m.Superseded + m.Repeated + m.Expired }

// Check returns an error if rows cannot be added, if the token may not add them, or if the ID names
// another merge. It changes nothing.
func (m Merge) Check(ctx context.Context) error {
	var problems Problems
	for rows := range runs(m.Table.fileRows, sameCounter) {
		if total := totalOf(rows); total != nil && !plainCount(rows).IsInt64() {
			problems.addf(total, "without its contributions, %s does not fit a signed 64-bit integer; correct the total", total.what())
		}
	}
	if err := problems.err(); err != nil || len(m.Table.fileRows) == 0 {
		return err
	}
	err := m.eachRequest(ctx, func(r mergeRequest) error {
		r.dropExpired()
		operations, owners := r.operations()
		return r.locate(m.Cluster.CheckBatch(ctx, operations), owners)
	})
	if err != nil {
		return err
	}
	return m.checkID(ctx)
}

// Write adds the rows. Call Check first. After an error other than *Incomplete, no counter was changed.
func (m Merge) Write(ctx context.Context, progress Progress) (Merged, error) {
	if len(m.Table.fileRows) == 0 { // such a file takes no ID
		return Merged{}, nil
	}
	if err := m.recordID(ctx); err != nil {
		return Merged{}, err
	}
	var (
		mu      sync.Mutex
		all     Merged
		changed bool // or may have
	)
	err := m.eachRequest(ctx, func(r mergeRequest) error {
		done, err := m.send(ctx, r)
		mu.Lock()
		defer mu.Unlock()
		changed = changed || err == nil || errors.Is(err, counter.OutcomeUnknown)
		all = Merged{all.Added + done.Added, all.Superseded + done.Superseded, all.Repeated + done.Repeated, all.Expired + done.Expired}
		progress(all.rows(), len(m.Table.fileRows))
		return err
	})
	if err != nil && changed {
		return all, &Incomplete{all.rows(), err}
	}
	return all, err
}

// send applies a request without the rows that the cluster has superseded. It records the request's ID
// even if no row is left, or another run would add a vote after its user has withdrawn the newer one.
func (m Merge) send(ctx context.Context, r mergeRequest) (Merged, error) {
	for size, expired, refused := len(r.rows), 0, false; ; refused = true {
		expired += r.dropExpired()
		if err := m.lookUp(ctx, &r, refused); err != nil {
			return Merged{}, err
		}
		operations, owners := r.operations()
		result, err := m.Cluster.Batch(ctx, operations)
		at, _ := refusedOperation(err, len(operations))
		switch {
		case err == nil:
			added := len(r.rows)
			for i, o := range operations {
				if o.Keep != 0 && !result.Outcomes[i].Changed {
					added--
				}
			}
			return Merged{Added: added, Superseded: size - added - expired, Expired: expired}, nil
		case errors.Is(err, counter.AlreadyApplied):
			return Merged{Repeated: size - expired, Expired: expired}, nil
		case at >= 0 && errors.Is(err, counter.ConditionFailed): // the next lookUp finds the cause
		case at >= 0 && errors.Is(err, counter.CounterInUse) && r.rows[owners[at]].yieldsToShares():
			r.rows = slices.Delete(r.rows, owners[at], owners[at]+1)
		default:
			return Merged{}, r.locate(err, owners)
		}
	}
}

// lookUp finds out which of the rows with a deadline the cluster already has. After a refusal, it also
// removes all superseded rows, because a refusal names only one, and each refusal costs a log entry.
func (m Merge) lookUp(ctx context.Context, r *mergeRequest, refused bool) error {
	var unknown []*mergeRow
	for i := range r.rows {
		if row := &r.rows[i]; row.expires() || refused && row.hasRivals() {
			unknown = append(unknown, row)
		}
	}
	err := readEach(ctx, m.Cluster.Query, unknown, (*mergeRow).rivals, func(row *mergeRow, found *counter.Reading) {
		row.exists, row.hasDeadline = len(found.Counters) > 0, found.Expires[row.Key] != 0
		if row.User != "" {
			row.exists = slices.ContainsFunc(found.Contributions, func(c counter.Contribution) bool { return c.Value != 0 })
			row.hasDeadline = contributionTo(found, row.Key).ExpiresMs != 0
		}
	})
	r.rows = slices.DeleteFunc(r.rows, func(row mergeRow) bool { return row.exists && row.hasRivals() })
	return err
}

// dropExpired removes the rows that have expired, and returns their number.
func (r *mergeRequest) dropExpired() int {
	before, nowMs := len(r.rows), time.Now().UnixMilli()
	r.rows = slices.DeleteFunc(r.rows, func(row mergeRow) bool { return row.hasExpired(nowMs) })
	return before - len(r.rows)
}

// locate adds the place in the file to an error that names an operation.
func (r *mergeRequest) locate(err error, owners []int) error {
	if at, _ := refusedOperation(err, len(owners)); at >= 0 && len(r.rows) > 0 {
		return fmt.Errorf("%s: %w", r.rows[owners[at]].place(), err)
	}
	return err
}

// eachRequest calls send for the requests of several parts at a time, like each.
func (m Merge) eachRequest(ctx context.Context, send func(mergeRequest) error) error {
	return each(ctx, mergesInFlight, parts(m.Table.fileRows, 1), func(running context.Context, rows []Row) error {
		for r := range m.requestsOf(rows) {
			if err := running.Err(); err != nil {
				return err
			}
			if err := send(r); err != nil {
				return err
			}
		}
		return nil
	})
}
