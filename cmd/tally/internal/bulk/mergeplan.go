package bulk

import (
	"crypto/sha256"
	"encoding/base64"
	"iter"
	"math/big"
	"slices"
	"strings"

	"tally/counter"
)

// addition is the unit of a merge: the plain counts of one counter or group, or all contributions
// of one user to one group. It is applied whole and at most once.
type addition struct {
	rows []Row
	id   string // "" if only the batch is remembered
	// through has an ID for this plain count, and one for each later one of the group. Each says that
	// the group's plain counts are merged up to there.
	through []string
	// reconciled is set if the user has contributions in the cluster. The ID is recorded even if they
	// supersede all rows, or a repeated merge would add the rows after the user has withdrawn those.
	reconciled *reconciled
	// expiries has the expiries that the file gives to the group's counters, by key.
	expiries map[string]counter.Expiry
}

func (a *addition) isPlain() bool { return a.rows[0].User == "" }

// added returns the rows that are not superseded.
func (a *addition) added() []Row {
	if a.reconciled != nil {
		return a.reconciled.rows
	}
	return a.rows
}

// live returns the added rows that have not expired since the file was read. Nodes would refuse their
// deadlines, and a contribution would bring its expired counter back without one.
func (a *addition) live(nowMs int64) []Row {
	hasPassed := func(e counter.Expiry) bool { return e.Rule == counter.ExpireAt && e.Ms <= nowMs }
	return slices.DeleteFunc(slices.Clone(a.added()), func(r Row) bool { return hasPassed(r.Expiry) || hasPassed(a.expiries[r.Key]) })
}

// additionsOf returns the additions for the rows of one group. Plain counts come first, because they
// create the counters with their deadlines. Users follow in the order of their rows.
func (m Merge) additionsOf(group []Row) []addition {
	var counts, users []addition
	indexOf, expiries := map[string]int{}, map[string]counter.Expiry{}
	for rows := range runs(group, sameCounter) {
		for _, row := range rows {
			switch at, known := indexOf[row.User]; {
			case row.User == "":
				row.Value, expiries[row.Key] = plainCount(rows).Int64(), row.Expiry
				counts = append(counts, addition{rows: []Row{row}, id: onceID(m.ID, row.Group, "counter", row.Key)})
			case row.Value == 0: // the same as no contribution
			case known:
				users[at].rows = append(users[at].rows, row)
			default:
				indexOf[row.User] = len(users)
				users = append(users, addition{rows: []Row{row}, id: onceID(m.ID, row.Group, "user", row.User), expiries: expiries})
			}
		}
	}
	through := make([]string, len(counts))
	for i := range counts {
		through[i], counts[i].through = onceID(counts[i].id, "through"), through[i:]
	}
	if len(counts) > 0 { // a file with other counters must find this one, too
		through[len(counts)-1] = onceID(m.ID, group[0].Group, "group")
	}
	return append(counts, users...)
}

// plainCount returns the total of one counter without its contributions.
func plainCount(rows []Row) *big.Int {
	count := new(big.Int)
	for _, row := range rows {
		if row.User == "" {
			count.Add(count, big.NewInt(row.Value))
		} else {
			count.Sub(count, big.NewInt(row.Value))
		}
	}
	return count
}

// onceID returns a short ID for a list of names. Clusters remember these IDs, so they must be the same
// in every version.
func onceID(names ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(names, "\x00")))
	return "merge:" + base64.RawURLEncoding.EncodeToString(sum[:16])
}

// mergeRowsMax is the size from which a batch takes no further addition. It is small, because a refusal
// names only one operation, and the rest of the batch is then sent again.
const mergeRowsMax = 50

// mergeBatch is the additions of one request.
//
// Its ID lets another run of the same file skip it, whichever IDs the additions have recorded. So
// batches and their IDs must be the same in every version, and must not depend on the memory.
type mergeBatch struct {
	group, id string // of its operation Once
	additions []addition
	// handled has the marks that earlier batches have recorded or checked. The batches of a group share it,
	// and are handled one after the other.
	handled markSet
}

func newMergeBatch(additions []addition, handled markSet) mergeBatch {
	var ids []string
	for _, a := range additions {
		ids = append(ids, a.id)
	}
	return mergeBatch{group: additions[0].rows[0].Group, id: onceID(ids...), additions: additions, handled: handled}
}

// batchesOf yields the additions for some whole groups, as many at a time as one batch takes.
func (m Merge) batchesOf(rows []Row) iter.Seq[mergeBatch] {
	return func(yield func(mergeBatch) bool) {
		var additions []addition
		size, handled := 0, markSet{}
		for group := range runs(rows, sameGroup) {
			for _, a := range m.additionsOf(group) {
				if size >= mergeRowsMax {
					if !yield(newMergeBatch(additions, handled)) {
						return
					}
					additions, size = nil, 0
				}
				additions = append(additions, a)
				size += len(a.rows)
			}
		}
		if len(additions) > 0 {
			yield(newMergeBatch(additions, handled))
		}
	}
}

// toWrite returns the batch, with fewer IDs if memory is short. The plain counts of a group then become
// one addition. Choices get no ID, because their condition already keeps them from counting twice.
func (m Merge) toWrite(batch mergeBatch) mergeBatch {
	if m.IDs == AllIDs {
		return batch
	}
	var result []addition
	for _, a := range batch.additions {
		last := len(result) - 1
		switch {
		case m.IDs == BatchIDs:
			a.id = ""
		case a.isPlain() && last >= 0 && result[last].rows[0].Group == a.rows[0].Group:
			result[last] = addition{rows: slices.Concat(result[last].rows, a.rows), id: a.through[0]}
			continue
		case !a.isPlain() && m.Keys.areChoices(a.rows) && !m.batchesShift:
			a.id = ""
		}
		result = append(result, a)
	}
	batch.additions = result
	return batch
}

// The owners of operations that belong to no single addition.
const (
	wholeBatch = -1
	anyMark    = -2
)

// operations returns the operations of a batch, and for each the index of its addition.
func (b *mergeBatch) operations(nowMs int64) (operations []counter.Operation, owners []int) {
	operations = append(operations, once(b.group, b.id))
	owners = append(owners, wholeBatch)
	for i, a := range b.additions {
		for _, o := range a.operations(int64(i), nowMs) {
			operations = append(operations, o)
			owners = append(owners, i)
		}
	}
	return operations, owners
}

// drop removes additions, and returns the number of their rows.
func (b *mergeBatch) drop(from, to int) (rows int) {
	for _, a := range b.additions[from:to] {
		rows += len(a.rows)
	}
	b.additions = slices.Delete(b.additions, from, to)
	return rows
}

func (a *addition) operations(tiebreak, nowMs int64) (operations []counter.Operation) {
	first := &a.rows[0]
	if a.id != "" {
		operations = append(operations, once(first.Group, a.id))
	}
	if a.isPlain() {
		for _, row := range a.live(nowMs) {
			operations = append(operations, row.merged(counter.Increase))
		}
		return operations
	}
	none := counter.Operation{Kind: counter.Require, Group: first.Group, Contributor: first.User, Bounds: counter.Bounds{HasMin: true, HasMax: true}}
	if a.reconciled == nil {
		none.All = true
	} else {
		none.Keys = a.reconciled.unused
	}
	if none.All || len(none.Keys) > 0 {
		operations = append(operations, none)
	}
	for _, row := range a.live(nowMs) {
		o := row.merged(counter.Contribute)
		if !none.All && !slices.Contains(none.Keys, row.Key) { // a sum
			o.Kind = counter.IncreaseContribution
		}
		o.Tiebreak = tiebreak
		operations = append(operations, o)
	}
	return operations
}

// merged returns the operation that adds the row. A deadline that the cluster already has stays.
func (r *Row) merged(kind counter.Kind) counter.Operation {
	o := counter.Operation{Kind: kind, Group: r.Group, Contributor: r.User, Counters: []counter.Counter{{Key: r.Key, Value: r.Value}}}
	if r.expires() {
		o.Expiry = r.Expiry
		o.Expiry.IfNone = true
	}
	return o
}

func (r *Row) expires() bool {
	return r.Expiry.Rule == counter.ExpireAt || r.Expiry.Rule == counter.ExpireAfter
}

func once(group, id string) counter.Operation {
	expiry := counter.Expiry{Rule: counter.ExpireAfter, Ms: MergeMemory.Milliseconds()}
	return counter.Operation{Kind: counter.Once, Group: group, ID: id, Expiry: expiry}
}
