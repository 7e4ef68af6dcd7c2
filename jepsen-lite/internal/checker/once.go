package checker

import (
	"math/big"
	"slices"

	"tally/counter"
	"tally/jepsen-lite/history"
)

// request has all attempts with one idempotency key.
type request struct {
	attempts []*history.Operation
	timed    bool // the key is a UUIDv7, so it is executed at most once
}

// checkOnce checks, without using the log, that requests with an idempotency key are executed once.
// All replies to one request must be equal. At the end, each counter must be the sum of the
// acknowledged requests, plus any of those with unknown outcomes.
func checkOnce(h *history.History) Result {
	result := newResult("once")
	requests := requestsOf(h)
	sums := map[string]*bounds{}
	for _, r := range requests {
		r.checkAnswers(result)
		r.checkReuse(result)
		op := &r.attempts[0].Op
		group := op.Parts[0].Group
		if sums[group] == nil {
			sums[group] = &bounds{}
		}
		r.add(sums[group], deltaOf(op))
	}
	readings, read := 0, map[string]bool{}
	for i := range h.Operations {
		o := &h.Operations[i]
		if group := workloadGroup(&o.Op, "retry"); group != "" && o.Op.Final && o.Op.Kind == history.Read && o.OK() && sums[group] != nil {
			readings++
			read[group] = true
			checkBound(o, sums[group], result)
		}
	}
	if len(read) < len(sums) {
		result.unknown("of %d counters only %d were read at the end", len(sums), len(read))
	}
	result.Checked = len(requests)
	result.summarize("%d requests with idempotency keys, %d final reads of %d counters", len(requests), readings, len(sums))
	return *result
}

// requestsOf returns the requests with an idempotency key. The attempts of each are in the order in
// which they were sent.
func requestsOf(h *history.History) []*request {
	var list []*request
	byKey := map[string]*request{}
	for i := range h.Operations {
		o := &h.Operations[i]
		adds := o.Op.Kind == history.Increase || o.Op.Kind == history.Decrease
		if o.Op.Key == "" || !adds || workloadGroup(&o.Op, "retry") == "" {
			continue
		}
		r := byKey[o.Op.User+"\x00"+o.Op.Key]
		if r == nil {
			_, timed := counter.ParseUUIDv7(o.Op.Key)
			r = &request{timed: timed}
			byKey[o.Op.User+"\x00"+o.Op.Key] = r
			list = append(list, r)
		}
		r.attempts = append(r.attempts, o)
	}
	return list
}

// checkAnswers compares the replies to all attempts. A request whose key has no timestamp may be
// executed again after the key was evicted. So only replies with the same revision must be equal.
func (r *request) checkAnswers(result *Result) {
	var first *history.Operation
	for _, o := range r.attempts {
		if !o.OK() {
			continue
		}
		switch {
		case first == nil:
			first = o
		case o.Reply.Revision != first.Reply.Revision && r.timed,
			o.Reply.Revision == first.Reply.Revision && !slices.EqualFunc(o.Reply.Outcomes, first.Reply.Outcomes, history.Outcome.Equal):
			result.violationAt(timeOf(o), "%s got %v at revision %d, but the attempt with ID %d got %v at revision %d", describe(first), first.Reply.Outcomes, first.Reply.Revision, o.ID, o.Reply.Outcomes, o.Reply.Revision)
		}
	}
}

// checkReuse checks that the key was refused as reused only if its own user sent different requests.
func (r *request) checkReuse(result *Result) {
	differs := func(o *history.Operation) bool {
		return !slices.EqualFunc(o.Op.Parts, r.attempts[0].Op.Parts, history.Part.Equal)
	}
	for _, o := range r.attempts {
		if o.Reply.Code == keyReused && !slices.ContainsFunc(r.attempts, differs) {
			result.violationAt(timeOf(o), "%s was refused with %s, but its user sent no other request with that key", describe(o), keyReused)
		}
	}
}

// add adds the request's effect on its counter to the bounds: once if it was acknowledged, perhaps
// once if the outcome is unknown. A request whose key has no timestamp can count more often: once
// for each revision in its replies, and perhaps once for each attempt with an unknown outcome.
func (r *request) add(b *bounds, delta *big.Int) {
	revisions := map[uint64]bool{}
	unknown := 0
	for _, o := range r.attempts {
		switch {
		case o.OK():
			revisions[o.Reply.Revision] = true
		case o.Unknown():
			unknown++
		}
	}
	certain, possible := len(revisions), len(revisions)+unknown
	if r.timed {
		certain, possible = min(certain, 1), min(possible, 1)
	}
	least, greatest := new(big.Int).Mul(delta, big.NewInt(int64(certain))), new(big.Int).Mul(delta, big.NewInt(int64(possible)))
	if delta.Sign() < 0 {
		least, greatest = greatest, least
	}
	b.least.Add(&b.least, least)
	b.greatest.Add(&b.greatest, greatest)
}
