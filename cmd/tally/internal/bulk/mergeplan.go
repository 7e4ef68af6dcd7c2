package bulk

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"iter"
	"math/big"
	"slices"
	"strings"
	"time"

	"tally/client"
	"tally/counter"
)

// mergeRowsMax is the size of a merge's requests. Each stores an ID, which should take little memory
// beside its rows. A row has up to three operations, and all must fit into a batch.
const mergeRowsMax = 200

// mergeRow is a row with the way in which it is merged. A counter's own row has its plain count.
type mergeRow struct {
	Row
	ifMissing bool
	keep      counter.Keep // of a best value
	// choice has the sorted keys of the exclusive set, if the row is a contribution to one.
	choice []string
	// counterExpiry is the expiry that the file gives to the row's counter.
	counterExpiry counter.Expiry
	// Merge.lookUp sets whether the cluster has one of the row's rivals, and whether that expires.
	exists, hasDeadline bool
}

// mergeRequest is the unit of a merge. It is applied whole and at most once.
type mergeRequest struct {
	group, id string // of its deduplication ID
	rows      []mergeRow
}

// requestsOf yields the requests for some whole groups. They depend only on the file and the flags,
// and not on the time or the cluster, so that every run of a merge has the same ones.
func (m Merge) requestsOf(rows []Row) iter.Seq[mergeRequest] {
	return func(yield func(mergeRequest) bool) {
		var next []mergeRow
		for row := range m.rowsToMerge(rows) {
			if next = append(next, row); len(next) == mergeRowsMax {
				if !yield(m.newRequest(next)) {
					return
				}
				next = nil
			}
		}
		if len(next) > 0 {
			yield(m.newRequest(next))
		}
	}
}

// rowsToMerge yields each counter's plain count first, because that creates the counter with its
// deadline. The contributions follow in the order of the file, which becomes the order of ties.
func (m Merge) rowsToMerge(all []Row) iter.Seq[mergeRow] {
	return func(yield func(mergeRow) bool) {
		for rows := range runs(all, sameCounter) {
			expiry, keep := counter.Expiry{}, m.Keys.keepOf(rows[0].Key)
			if total := totalOf(rows); total != nil {
				plain := mergeRow{Row: *total, ifMissing: slices.Contains(m.Keys.IfMissing, total.Key)}
				if len(rows) == 1 { // otherwise the contributions are the best values, and the counter is their sum
					plain.keep = keep
				}
				plain.Value, expiry = plainCount(rows).Int64(), total.Expiry
				if !yield(plain) {
					return
				}
			}
			choice := slices.Sorted(slices.Values(m.Keys.choiceOf(rows[0].Key)))
			for _, row := range rows {
				// A contribution of 0 is the same as none.
				if row.User != "" && row.Value != 0 && !yield(mergeRow{Row: row, keep: keep, choice: choice, counterExpiry: expiry}) {
					return
				}
			}
		}
	}
}

// newRequest derives the request's ID from all that decides its effect.
func (m Merge) newRequest(rows []mergeRow) mergeRequest {
	var content []byte
	for _, r := range rows {
		content = fmt.Appendf(content, "%q %q %q %d %t %q%s", r.Group, r.Key, r.User, r.Value, r.ifMissing, r.choice, r.keep)
		if r.expires() {
			content = fmt.Appendf(content, " %d %d", r.Expiry.Rule, r.Expiry.Ms)
		}
	}
	return mergeRequest{group: rows[0].Group, id: onceID(m.ID, "request", string(content)), rows: rows}
}

// plainCount returns the total of one counter without its contributions.
func plainCount(rows []Row) *big.Int {
	count := sumOfContributions(rows)
	return count.Sub(big.NewInt(totalOf(rows).Value), count)
}

// onceID returns a short ID for a list of names. Clusters remember these IDs, so they must be the same
// in every version. Consumers of the change feed recognize a merge by their prefix.
func onceID(names ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(names, "\x00")))
	return "merge:" + base64.RawURLEncoding.EncodeToString(sum[:16])
}

func once(group, id string, ttl time.Duration) counter.Operation {
	return counter.Operation{Kind: counter.Once, Group: group, ID: id, Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: ttl.Milliseconds()}}
}

// operations returns the batch of a request, and for each operation the index of its row.
//
// The first group remembers the request's ID until the last possible run has ended. The other groups
// record it only for the sake of its event, because a consumer of the change feed sees no events of the
// groups outside its prefix.
func (r *mergeRequest) operations() (operations []counter.Operation, owners []int) {
	operations, owners = []counter.Operation{once(r.group, r.id, MergeMemory+importTimeMax)}, []int{0}
	var tiebreak int64 // kept small, because each contribution stores it; equal ones are ranked by user
	for i := range r.rows {
		row := &r.rows[i]
		if i == 0 || !sameCounter(&row.Row, &r.rows[i-1].Row) {
			tiebreak = 0
		} else if row.User < r.rows[i-1].User {
			tiebreak++
		}
		if row.Group != operations[len(operations)-1].Group {
			operations = append(operations, once(row.Group, r.id, counter.ExpiryMin))
		}
		operations = row.appendOperations(operations, tiebreak)
		for len(owners) < len(operations) {
			owners = append(owners, i)
		}
	}
	return operations, owners
}

// appendOperations gives the row's deadline only to a counter or contribution that it creates, because a
// permanent one would otherwise expire with all that it had before.
func (r *mergeRow) appendOperations(operations []counter.Operation, tiebreak int64) []counter.Operation {
	o := counter.Operation{Kind: counter.Increase, Group: r.Group, Contributor: r.User, Counters: []counter.Counter{{Key: r.Key, Value: r.Value}}, Keep: r.keep}
	if r.expires() && (!r.exists || r.hasDeadline) { // that deadline stays, but it can pass before the write
		o.Expiry = r.Expiry
		o.Expiry.IfNone = true
	}
	switch {
	case r.ifMissing: // a condition cannot tell a missing counter from 0, but a set with keep can
		o.Kind, o.Keep = counter.Set, counter.KeepLowest
		if r.Value < 0 {
			o.Keep = counter.KeepHighest
		}
	case r.keep != 0 && r.User == "":
		o.Kind = counter.Set
	case r.keep != 0, r.choice != nil:
		o.Kind, o.Tiebreak = counter.Contribute, tiebreak
	case r.User != "":
		o.Kind, o.Tiebreak = counter.IncreaseContribution, tiebreak
	}
	if r.hasRivals() || r.expires() && !r.exists {
		zero := counter.Bounds{}.WithMin(0).WithMax(0)
		operations = append(operations, counter.Operation{Kind: counter.Require, Group: r.Group, Contributor: r.User, Keys: r.rivals().Keys, Bounds: zero})
	}
	return append(operations, o)
}

// rivals returns the counters or contributions whose existence decides what the row does.
func (r *mergeRow) rivals() client.Part {
	if r.choice == nil {
		return r.part()
	}
	return client.Part{Group: r.Group, Keys: r.choice, User: r.User}
}

// hasRivals reports whether the row is superseded if the cluster has one of its rivals.
func (r *mergeRow) hasRivals() bool { return r.ifMissing || r.choice != nil }

// yieldsToShares reports whether the row is superseded if its counter has holds or contributions. A best
// value of 0 is the row of a leaderboard without entries.
func (r *mergeRow) yieldsToShares() bool { return r.ifMissing || r.keep != 0 && r.Value == 0 }

// hasExpired reports whether the row or its counter has expired. Nodes would refuse such a deadline,
// and a contribution would bring its expired counter back without one.
func (r *mergeRow) hasExpired(nowMs int64) bool {
	return hasPassed(r.Expiry, nowMs) || hasPassed(r.counterExpiry, nowMs)
}

func (r *Row) expires() bool {
	return r.Expiry.Rule == counter.ExpireAt || r.Expiry.Rule == counter.ExpireAfter
}
