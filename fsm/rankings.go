package fsm

import (
	"cmp"
	"math/big"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
)

// rankingStepMax is how many groups one step adds to the rankings that are being built, or removes
// because their counters have expired. A command or a call of BuildRankings makes one step.
const rankingStepMax = 512

// rankings are the rankings of groups, sorted by name. Only their declarations are replicated. Each
// node computes their entries from the groups, at its own pace.
type rankings struct {
	list []*ranking
	hash uint64 // sum of the hashes of the declarations

	declared uint64 // how often the list has changed; see RankingStamps
}

// ranking has an entry for each counter that matches its declaration and has not expired.
type ranking struct {
	counter.Ranking
	base      string // base and separator are the results of Split
	separator byte

	entries  sorted.Map // the result of parentOf, followed by a rank key; see ranks.go
	expiring sorted.Map // time uint64 and group ID, for the entries whose counters expire
	high     int64      // the sum of the values is high<<64 + low
	low      uint64
	changes  uint64 // counts changes of the entries, and steps of building; see RankingStamps

	// Until the ranking is built, it covers only the groups whose IDs are less than next.
	built bool
	next  string
}

// parentOf returns the parent of a group without r.base, and whether the ranking covers the group. In
// a ranking without parents, all groups have the parent "". No parent begins with another, so the
// entries of each are next to each other.
func (r *ranking) parentOf(id string) (_ string, covered bool) {
	rest, covered := strings.CutPrefix(id, r.base)
	if !covered || r.separator == 0 {
		return "", covered
	}
	end := strings.IndexByte(rest, r.separator) + 1
	return rest[:end], end > 0
}

func (r *rankings) find(name string) (at int, found bool) {
	return slices.BinarySearchFunc(r.list, name, func(one *ranking, name string) int { return strings.Compare(one.Name, name) })
}

func (r *rankings) hasKey(key string) bool {
	return slices.ContainsFunc(r.list, func(one *ranking) bool { return one.Key == key })
}

func (r *rankings) declarations() []counter.Ranking {
	list := make([]counter.Ranking, len(r.list))
	for i, one := range r.list {
		list[i] = one.Ranking
	}
	return list
}

func (r *rankings) bytes() (bytes int64) {
	for _, one := range r.list {
		bytes += one.entries.Bytes() + one.expiring.Bytes()
	}
	return bytes
}

func rankingHash(r *counter.Ranking) uint64 { return xxhash.Sum64(appendRanking(nil, r)) }

// declare adds or replaces a ranking, or deletes it if the declaration has no key.
func (r *rankings) declare(d counter.Ranking) *counter.Error {
	at, found := r.find(d.Name)
	switch {
	case found && r.list[at].Ranking == d:
		return nil
	case found:
		r.hash -= rankingHash(&r.list[at].Ranking)
		r.list = slices.Delete(r.list, at, at+1)
	case d.Key != "" && len(r.list) == counter.RankingsMax:
		return counter.Errorf(counter.TooManyRankings, "the cluster has %d rankings, which is the limit; delete one, or let one ranking serve many parents with a prefix such as comment:*:", counter.RankingsMax)
	}
	if r.declared++; d.Key != "" {
		d = counter.Ranking{Name: strings.Clone(d.Name), Prefix: strings.Clone(d.Prefix), Key: strings.Clone(d.Key)}
		base, separator := d.Split()
		r.list = slices.Insert(r.list, at, &ranking{Ranking: d, base: base, separator: separator, next: base})
		r.hash += rankingHash(&d)
	}
	return nil
}

// update follows a change of a group.
func (r *rankings) update(id string, old, g groups.Group) {
	for _, one := range r.list {
		if !strings.HasPrefix(id, one.base) || !one.built && id >= one.next {
			continue
		}
		before, had := old.Cell(one.Key)
		after, has := g.Cell(one.Key)
		if had && before != after {
			one.remove(id, before)
		}
		if has && before != after {
			one.add(id, after)
		}
	}
}

func (r *ranking) add(id string, c groups.Cell) {
	parent, covered := r.parentOf(id)
	if !covered {
		return
	}
	var b keyBuffer
	r.entries.Put(appendRankKey(append(b[:0], parent...), c.Value, c.ModRevision, 0, id), nil)
	sorted.MoveDeadline(&r.expiring, id, 0, c.ExpiresMs)
	r.changes++
	var carry uint64
	r.low, carry = bits.Add64(r.low, uint64(c.Value), 0)
	r.high += c.Value>>63 + int64(carry)
}

// remove removes the entry of a counter, unless that was done when the counter expired.
func (r *ranking) remove(id string, c groups.Cell) {
	var b keyBuffer
	parent, covered := r.parentOf(id)
	if !covered || !r.entries.Delete(appendRankKey(append(b[:0], parent...), c.Value, c.ModRevision, 0, id)) {
		return
	}
	sorted.MoveDeadline(&r.expiring, id, c.ExpiresMs, 0)
	r.changes++
	var borrow uint64
	r.low, borrow = bits.Sub64(r.low, uint64(c.Value), 0)
	r.high -= c.Value>>63 + int64(borrow)
}

// ready reports whether the entries are those of the state at log time timeMs.
func (r *ranking) ready(timeMs int64) bool {
	return r.built && sorted.FirstDeadline(&r.expiring) > timeMs
}

// dropExpiredRanks removes the entries of expired counters, up to rankingStepMax. Reads treat these
// counters as missing long before a command removes a million of them.
func (s *state) dropExpiredRanks() {
	left := rankingStepMax
	for _, r := range s.rankings.list {
		for ; left > 0 && sorted.FirstDeadline(&r.expiring) <= s.timeMs; left-- {
			key, _ := r.expiring.First()
			id := string(key[sorted.TimeBytes:])
			c, _ := s.groups.Get(groups.NameOf(id)).Cell(r.Key)
			r.remove(id, c)
		}
	}
}

// buildRankings adds up to rankingStepMax groups to the rankings that are not built.
func (s *state) buildRankings() {
	left := rankingStepMax
	for _, r := range s.rankings.list {
		if r.built || left == 0 {
			continue
		}
		r.built = true
		r.changes++ // it may be ready after this step
		for key := range s.groups.IDs.Above([]byte(r.next), s.timeMs) {
			id := string(key)
			if !strings.HasPrefix(id, r.base) {
				break
			}
			if left == 0 {
				r.built, r.next = false, id
				break
			}
			left--
			if c, found := s.groups.Get(groups.NameOf(id)).Cell(r.Key); found && !c.Expired(s.timeMs) {
				r.add(id, c)
			}
		}
	}
}

// BuildRankings does a millisecond or two of the work that rankings need before they can be read,
// and reports whether there was any. Each node calls it repeatedly. It changes no replicated state.
func (m *Machine) BuildRankings() bool {
	if !slices.ContainsFunc(m.Rankings(), func(r counter.RankingStatus) bool { return !r.Ready }) {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.dropExpiredRanks()
	m.state.buildRankings()
	return true
}

// Rankings returns all rankings of groups, sorted by name.
func (m *Machine) Rankings() []counter.RankingStatus {
	m.mu.RLock()
	defer m.mu.RUnlock()
	list := make([]counter.RankingStatus, len(m.state.rankings.list))
	for i, r := range m.state.rankings.list {
		list[i] = counter.RankingStatus{Ranking: r.Ranking, Ready: r.ready(m.state.timeMs), Count: r.entries.Len()}
	}
	return list
}

// Ranking returns a page of a ranking of groups. The query must be valid. With RankingNotReady, the
// page has the declaration, so that the caller can check permissions.
func (m *Machine) Ranking(name string, q counter.RankQuery) (counter.RankPage, *counter.Error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.ranking(name, &q, nil)
}

func (s *state) ranking(name string, q *counter.RankQuery, ids []string) (counter.RankPage, *counter.Error) {
	at, found := s.rankings.find(name)
	if !found {
		return counter.RankPage{}, counter.Errorf(counter.RankingNotFound, "there is no ranking %s; declare it first", strconv.Quote(name))
	}
	r := s.rankings.list[at]
	parent, err := r.parentToRead(q.Prefix)
	if err != nil {
		return counter.RankPage{}, err
	}
	page := counter.RankPage{Revision: s.appliedIndex, Ranking: r.Ranking}
	page.Ranking.Prefix = cmp.Or(q.Prefix, r.Prefix) // permissions are checked for this prefix
	if !r.ready(s.timeMs) {
		err := counter.Errorf(counter.RankingNotReady, "this node is still building the ranking %s; try again soon, or ask another node", strconv.Quote(name))
		err.RetryAfter = time.Second
		return page, err
	}
	if r.separator == 0 {
		page.Sum = big.NewInt(r.high)
		page.Sum.Add(page.Sum.Lsh(page.Sum, 64), new(big.Int).SetUint64(r.low))
	}
	newRanks(&r.entries, slices.Clip([]byte(parent))).choose(&page, q, ids, func(id string) []byte {
		if c, found := s.groups.Get(groups.NameOf(id)).Cell(r.Key); found && !c.Expired(s.timeMs) && strings.HasPrefix(id, page.Ranking.Prefix) {
			return appendRankKey(nil, c.Value, c.ModRevision, 0, id)
		}
		return nil
	})
	return page, nil
}

// parentToRead returns the parent that a read names with prefix, in the form of parentOf. Its errors
// do not show the declaration, because the caller's permissions have not been checked.
func (r *ranking) parentToRead(prefix string) (string, *counter.Error) {
	parent, covered := r.parentOf(prefix)
	switch {
	case r.separator == 0 && prefix != "":
		return "", counter.Errorf(counter.InvalidRequest, "the ranking %q has no parents; leave the prefix out, or declare the ranking with a prefix such as comment:*:", r.Name).WithParam("prefix")
	case r.separator != 0 && (!covered || prefix != r.base+parent):
		return "", counter.Errorf(counter.InvalidRequest, "the ranking %q ranks each parent separately; set the prefix to one whole parent, such as comment:42: if the ranking was declared with comment:*:", r.Name).WithParam("prefix")
	}
	return parent, nil
}
