package checker_test

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

func limiterCall(key string) history.Op {
	call := keyed(op("redis", part(history.Increase, "admitted-0", by("n", 1))), key)
	call.Via, call.Parts[0].Max = history.Script, new(int64(2))
	return call
}

// runScript commits a run of a limiter that has seen a group in some state, and returns its reply.
func (w *world) runScript(id uint64, call history.Op, seen counter.Reading, aspect counter.Aspect) (history.Type, history.Reply) {
	group, n := seen.Group, int64(0)
	if len(seen.Counters) > 0 {
		n = seen.Counters[0].Value
	}
	m := counter.Mutation{RequestID: strconv.FormatUint(id, 10), IdempotencyKey: call.Key,
		Decision: &counter.Decision{Premises: []counter.Premise{{Group: group, Aspect: aspect, Digest: seen.Digest(aspect)}}}}
	outcome, reply := history.TypeFail, history.Reply{Status: 409, Code: "out_of_bounds", Definite: true, Outcomes: []history.Outcome{{Counters: []history.Counter{by("n", n)}}}}
	if n < *call.Parts[0].Max {
		m.Operations = []counter.Operation{{Kind: counter.Set, Group: group, Counters: []counter.Counter{{Key: "n", Value: n + 1}}, Inherit: true}}
		outcome, reply = history.TypeOK, history.Reply{Status: 200, Outcomes: []history.Outcome{{Group: group, Counters: []history.Counter{by("n", n+1)}}}}
	}
	w.apply(fsm.Command{Type: fsm.TypeMutation, Mutation: m})
	reply.NoRevision = true
	return outcome, reply
}

// limited exhausts a limiter. From the second call on, the first run of each is refuted. With an
// idempotency key, a third run is a retry.
func (w *world) limited() {
	for _, key := range []string{"", keyAt(w.nowMs(), 2000), ""} {
		call, seen := limiterCall(key), w.machines[0].Read("admitted-0", nil)
		id := w.invoke(call)
		if len(seen.Counters) > 0 {
			w.runScript(id, call, counter.Reading{Group: seen.Group}, counter.AspectRevision)
		}
		outcome, reply := w.runScript(id, call, seen, counter.AspectValues)
		if key != "" {
			w.runScript(id, call, w.machines[0].Read("admitted-0", nil), counter.AspectValues)
		}
		w.recorder.Complete(w.process, id, outcome, reply)
	}
}

// judge ends the run, and returns the results of some checks.
func (w *world) judge(t *testing.T, names ...string) (results []checker.Result) {
	must(t, w.recorder.Close())
	verdict, err := checker.Check(w.dir, checker.Config{})
	must(t, err)
	for _, name := range names {
		results = append(results, resultOf(t, verdict, name))
	}
	return results
}

// TestWeakPremises: the state machine accepts runs that have seen a wrong value, because their
// premises leave out the values. So the limiter admits too many calls, or too few.
func TestWeakPremises(t *testing.T) {
	for _, wrong := range []int64{1, 2} {
		w := newWorld(t)
		for range 3 {
			seen := w.machines[0].Read("admitted-0", nil)
			if len(seen.Counters) > 0 {
				seen.Counters[0].Value = wrong
			}
			id := w.invoke(limiterCall(""))
			outcome, reply := w.runScript(id, limiterCall(""), seen, counter.AspectShape)
			w.recorder.Complete(w.process, id, outcome, reply)
		}
		for _, r := range w.judge(t, "replay", "admitted") {
			if r.Outcome != checker.Invalid {
				t.Errorf("after runs that saw %d, %s is %s", wrong, r.Name, r.Outcome)
			}
		}
	}
}

// TestPremises compares the model with the state machine on premises about a group whose counters
// change and expire.
func TestPremises(t *testing.T) {
	w, random := newWorld(t), rand.New(rand.NewPCG(1, 1))
	call := limiterCall("")
	call.Parts[0].Max = new(int64) // no run has an effect
	for range 300 {
		seen := w.machines[0].Read("watch-a", nil)
		w.now += time.Duration(random.IntN(10)) * time.Millisecond
		w.change(op("watch", randomChange(random, 4)))
		id := w.invoke(call)
		aspect := counter.Aspect(1 + random.IntN(3))
		w.apply(fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{RequestID: strconv.FormatUint(id, 10),
			Decision: &counter.Decision{Premises: []counter.Premise{{Group: "watch-a", Aspect: aspect, Digest: seen.Digest(aspect)}}}}})
		w.recorder.Complete(w.process, id, history.TypeInfo, history.Reply{})
	}
	if r := w.judge(t, "replay")[0]; r.Outcome != checker.Valid {
		t.Errorf("replay is %s: %v", r.Outcome, r.Findings)
	}
}

// TestRepeatedTransactions has each request twice in the log, without an idempotency key. Nodes
// repeat only a transaction that cannot change anything, and its last attempt may fail.
func TestRepeatedTransactions(t *testing.T) {
	for name, test := range map[string]struct {
		via     history.Via
		limit   int64 // with 0, no run has an effect
		failure *history.Reply
		want    checker.Outcome
	}{
		"WATCH without effects":     {history.Watch, 0, nil, checker.Valid},
		"the same, aborted at last": {history.Watch, 0, &history.Reply{Status: 412, Code: "revision_mismatch", Definite: true}, checker.Valid},
		"the same, but never sent":  {history.Watch, 0, &history.Reply{Error: "connection refused"}, checker.Invalid},
		"WATCH with an effect":      {history.Watch, 1, nil, checker.Invalid},
		"a script without effects":  {history.Script, 0, nil, checker.Invalid},
	} {
		w, call := newWorld(t), limiterCall("")
		call.Via, call.Parts[0].Max = test.via, &test.limit
		if test.limit == 0 {
			w.change(op("redis", part(history.Increase, "admitted-0", by("n", 0))))
		}
		id := w.invoke(call)
		w.runScript(id, call, w.machines[0].Read("admitted-0", nil), counter.AspectValues)
		outcome, reply := w.runScript(id, call, w.machines[0].Read("admitted-0", nil), counter.AspectValues)
		if test.failure != nil {
			reply = *test.failure
		}
		w.recorder.Complete(w.process, id, outcome, reply)
		if r := w.judge(t, "replay")[0]; r.Outcome != test.want {
			t.Errorf("%s: replay is %s: %v", name, r.Outcome, r.Findings)
		}
	}
}
