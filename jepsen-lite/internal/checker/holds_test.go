package checker_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

// TestRulesForShares compares the model with the state machine before and at the levels that have
// changed the rules for holds, set, keep and old deadlines.
func TestRulesForShares(t *testing.T) {
	for _, level := range []fsm.Level{7, 8, 9} {
		w, random := newWorldAt(t, level), rand.New(rand.NewPCG(8, 1))
		refusals := map[counter.Code]int{}
		for i := range 1000 {
			request := op("watch", contestedChange(random, i/20))
			if second := contestedChange(random, i/20); second.Hold == "" || second.TTL == "" || request.Parts[0].TTL == "" { // at most one starts a hold
				request.Kind, request.Parts = history.Batch, append(request.Parts, second)
			}
			id := w.invoke(request)
			applied := w.commit(id, request)
			w.reply(w.process, id, applied)
			if applied.Err != nil {
				refusals[applied.Err.Code]++
			}
			w.now += time.Duration(random.IntN(3)) * time.Millisecond
		}
		for _, code := range []counter.Code{counter.HoldConfirmed, counter.CounterInUse, counter.InvalidRequest} {
			if (refusals[code] > 0) != (level >= 8) {
				t.Errorf("level %d: %d requests ended with %s", level, refusals[code], code)
			}
		}
		w.tellPrefix("prefixPoll-1", false)
		for _, r := range w.judge(t, "replay", "watch") {
			if r.Outcome != checker.Valid {
				t.Errorf("level %d: %s is %s: %v", level, r.Name, r.Outcome, r.Findings)
			}
		}
	}
}

// contestedChange returns a change of one group, whose few counters and IDs are often in use. The
// IDs of holds begin at first, because a confirmed one cannot be used again.
func contestedChange(random *rand.Rand, first int) history.Part {
	const group = "watch-a"
	p := part(history.Increase, group, by(fmt.Sprint("k", random.IntN(3)), int64(random.IntN(3)-1)))
	id, keep := fmt.Sprint("id-", random.IntN(3)), []string{"", "highest", "lowest"}[random.IntN(3)]
	hold := fmt.Sprint("hold-", first+random.IntN(3))
	if random.IntN(3) == 0 {
		p.Min, p.Max, p.Clamp = new(int64(0)), new(int64(2)), random.IntN(2) == 0
	}
	switch random.IntN(20) {
	case 0:
		return history.Part{Kind: history.Confirm, Group: group, Hold: hold}
	case 1, 8:
		return history.Part{Kind: history.Confirm, Group: group, Hold: hold, Counters: []history.Counter{by(p.Counters[0].Key, 0)}}
	case 2:
		return history.Part{Kind: history.Release, Group: group, Hold: hold}
	case 9:
		return history.Part{Kind: history.Delete, Group: group, Keys: []string{p.Counters[0].Key}}
	case 10:
		p.TTL = "1ms"
	case 3, 4:
		p = history.Part{Kind: history.Set, Group: group, Counters: p.Counters, Keep: keep}
	case 5, 6:
		p.Kind, p.Contributor, p.Keep = history.Contribute, id, keep
		p.Min, p.Max, p.Clamp = nil, nil, false
	case 7:
		p.TTL, p.IfNone = "2020-01-01T00:00:00.000Z", true
	default:
		p.Hold, p.TTL = hold, (time.Duration(1+random.IntN(40)) * time.Millisecond).String()
	}
	return p
}
