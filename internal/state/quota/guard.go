package quota

import (
	"sync"

	"tally/counter"
)

// State is the state machine's state, while its read lock is held.
type State interface {
	// Totals is never nil.
	Totals() *Totals
	// HasAll is fsm.Machine.HasAllAt.
	HasAll(m *counter.Mutation, timeMs int64) bool
	// Keys returns the keys of a group's counters, including those that have expired but are still stored.
	Keys(group string) []string
	HasShare(n counter.Name, share Share) bool
	// CountShares returns the number of a counter's holds and contributions.
	CountShares(n counter.Name) int
}

// Share names a hold or a contribution of a counter. One of its fields is set.
type Share struct{ Hold, Contributor string }

// entry names a part of a counter.
type entry struct {
	counter.Name
	part
}

// part is one share, all shares of a counter, or with its zero value, the counter and all its shares.
type part struct {
	Share
	isAllShares bool
}

// overfullBytesMin is how far any limit may be exceeded before IsOverfull.
const overfullBytesMin = 1 << 20

// IsOverfull reports whether a prefix or the state is so far beyond its limit that entries may no
// longer be replaced. A new entry can be a hundred times as large as the old one, so replacements
// could otherwise exhaust the memory of the nodes.
func IsOverfull(bytes, bytesMax uint64) bool {
	return bytes > bytesMax && bytes-bytesMax >= max(bytesMax/2, overfullBytesMin)
}

// Claim has the entries that a write in flight removes in order to create others.
type Claim []entry

// Refusal says why a write does not fit.
type Refusal struct {
	// Prefix and BytesMax describe the full prefix. Prefix is "" if the whole state is full.
	Prefix   string
	BytesMax int64
	// IsOverfull means that the write may not create an entry, however many it removes.
	IsOverfull bool
	// Contended means that the write would fit, except that writes in flight have claimed its entries.
	// It is never set for an Independent mutation, such as a Redis pipeline. That may mix tenants, and
	// its sender separates them only after a refusal for lack of room.
	Contended bool
}

// Guard decides on the leader whether a write fits. Where there is no room, a write must remove at
// least as many counters, holds and contributions as it creates. A deduplication ID counts too.
//
// The state lacks the writes in flight, so a thousand concurrent writes could each delete the same
// counter, and create another one. The guard therefore treats claimed entries as missing. The zero
// Guard is ready for use, from any goroutine.
type Guard struct {
	mu      sync.Mutex
	claimed claims
}

// claims counts the claims of each part, by group and key.
type claims map[string]map[string]map[part]int

// Admit returns why m does not fit at log time timeMs, or a claim, which may be empty. Release the
// claim when m has been applied or has failed. isStateFull says that no group has room.
func (g *Guard) Admit(s State, m *counter.Mutation, timeMs int64, isStateFull bool) (Claim, *Refusal) {
	if !isStateFull && len(s.Totals().nearlyFull) == 0 {
		return nil, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w := write{s, m, timeMs, isStateFull}
	claim, refusal := w.judge(g.claimed)
	if refusal != nil && len(g.claimed) > 0 && !m.Independent {
		_, alone := w.judge(nil)
		refusal.Contended = alone == nil
	}
	for _, e := range claim {
		g.claim(e)
	}
	return claim, refusal
}

func (g *Guard) claim(e entry) {
	if g.claimed == nil {
		g.claimed = claims{}
	}
	if g.claimed[e.Group] == nil {
		g.claimed[e.Group] = map[string]map[part]int{}
	}
	if g.claimed[e.Group][e.Key] == nil {
		g.claimed[e.Group][e.Key] = map[part]int{}
	}
	g.claimed[e.Group][e.Key][e.part]++
}

// Release ends a claim.
func (g *Guard) Release(claim Claim) {
	if len(claim) == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range claim {
		group := g.claimed[e.Group]
		group[e.Key][e.part]--
		if group[e.Key][e.part] == 0 {
			delete(group[e.Key], e.part)
		}
		if len(group[e.Key]) == 0 {
			delete(group, e.Key)
		}
		if len(group) == 0 {
			delete(g.claimed, e.Group)
		}
	}
}

// write has the arguments of Admit.
type write struct {
	state       State
	mutation    *counter.Mutation
	timeMs      int64
	isStateFull bool
}

func (w *write) judge(claimed claims) (Claim, *Refusal) {
	if !w.mayCreate(claimed) || w.repeatsID() {
		return nil, nil
	}
	if refusal := w.addsToOverfull(); refusal != nil {
		return nil, refusal
	}
	totals, p := w.state.Totals(), forecast(w.state, claimed, w.mutation)
	total, growth := 0, map[string]int{}
	var b prefixBuffer
	for _, g := range p.groups {
		total += g.growth
		for _, prefix := range totals.full(b[:0], g.id) {
			growth[prefix] += g.growth
		}
	}
	if w.isStateFull && total > 0 {
		return nil, &Refusal{}
	}
	for _, g := range p.groups {
		for _, prefix := range totals.full(b[:0], g.id) {
			if growth[prefix] > 0 {
				return nil, &Refusal{Prefix: prefix, BytesMax: totals.nearlyFull[prefix].bytesMax}
			}
		}
	}
	return p.removed(), nil
}

// mayCreate reports whether an operation names an entry that may be missing where there is no room.
// It spares most writes the forecast.
func (w *write) mayCreate(claimed claims) bool {
	var b prefixBuffer
	for i := range w.mutation.Operations {
		o := &w.mutation.Operations[i]
		if !w.isStateFull && len(w.state.Totals().full(b[:0], o.Group)) == 0 {
			continue
		}
		if claimed[o.Group] != nil || !w.hasAll(i) {
			return true
		}
	}
	return false
}

// addsToOverfull refuses a write that creates anything under a prefix that is overfull.
func (w *write) addsToOverfull() *Refusal {
	var b prefixBuffer
	totals := w.state.Totals()
	for i := range w.mutation.Operations {
		o := &w.mutation.Operations[i]
		for _, prefix := range totals.full(b[:0], o.Group) {
			a := totals.nearlyFull[prefix]
			if IsOverfull(uint64(a.bytes), uint64(a.bytesMax)) && !w.hasAll(i) {
				return &Refusal{Prefix: prefix, BytesMax: a.bytesMax, IsOverfull: true}
			}
		}
	}
	return nil
}

// repeatsID reports whether the write repeats a deduplication ID. It then changes nothing, and its
// sender must learn that, also when there is no room.
func (w *write) repeatsID() bool {
	for i := range w.mutation.Operations {
		if w.mutation.Operations[i].Kind == counter.Once && w.hasAll(i) {
			return true
		}
	}
	return false
}

func (w *write) hasAll(operation int) bool {
	return w.state.HasAll(&counter.Mutation{Operations: w.mutation.Operations[operation : operation+1]}, w.timeMs)
}
