package limits

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/overload/ratelimit"
)

var ann = counter.Caller{User: "ann", Limited: true}

// newCalls returns limits of two calls a second, and the monotonic time that they read.
func newCalls(t *testing.T) (calls *Calls, elapsed *time.Duration) {
	limit := func(name string) *Limit {
		limiter, err := ratelimit.New(ratelimit.Config{CallsMax: 2, Window: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		return &Limit{Limiter: limiter, Full: counter.Quota{Name: name, CallsMax: 2, Window: time.Second}}
	}
	elapsed = new(time.Duration)
	return &Calls{
		Mutations:   limit("mutations"),
		Reads:       limit("reads"),
		Elapsed:     func() time.Duration { return *elapsed },
		AppliedTerm: func() uint64 { return 1 },
		Limited:     prometheus.NewCounterVec(prometheus.CounterOpts{Name: "limited"}, []string{"limit"}),
	}, elapsed
}

func TestMutationsAreCountedAtTheGivenTime(t *testing.T) {
	calls, _ := newCalls(t)
	for _, call := range []struct {
		nowMs int64
		ok    bool
	}{{5000, true}, {5001, true}, {5900, false}, {6100, true}} {
		got := calls.AdmitMutation(&counter.Mutation{Caller: ann}, call.nowMs)
		if got.OK != call.ok || got.OK && got.AtMs != call.nowMs || got.Quota.Name != "mutations" {
			t.Errorf("at %d: %+v, want OK %v", call.nowMs, got, call.ok)
		}
	}
}

func TestOnlyAdmittedMutationsAreReturned(t *testing.T) {
	calls, _ := newCalls(t)
	m := &counter.Mutation{Caller: ann}
	calls.AdmitMutation(m, 5000)
	admitted, refused := calls.AdmitMutation(m, 5000), calls.AdmitMutation(m, 5000)
	calls.ReturnMutation(m, refused)
	calls.ReturnMutation(nil, nil) // an internal command
	if calls.AdmitMutation(m, 5000).OK {
		t.Error("a refused mutation was returned")
	}
	calls.ReturnMutation(m, admitted)
	if !calls.AdmitMutation(m, 5000).OK {
		t.Error("a mutation that is not in the log still counts")
	}
}

func TestCallsWithoutALimitGetNoVerdict(t *testing.T) {
	calls, _ := newCalls(t)
	off := new(Calls)
	for name, verdict := range map[string]*Verdict{
		"an internal command":     calls.AdmitMutation(nil, 1),
		"a caller without a name": calls.AdmitMutation(&counter.Mutation{}, 1),
		"a limit that is off":     off.AdmitMutation(&counter.Mutation{Caller: ann}, 1),
	} {
		if verdict != nil {
			t.Errorf("%s: %+v", name, verdict)
		}
	}
	if quota, refusal := calls.AdmitRead(calls.StaleReads, ann); quota != nil || refusal != nil {
		t.Errorf("a stale read: %v, %v", quota, refusal)
	}
	if verdicts := off.AdmitReads([]string{"ann"}); verdicts != nil {
		t.Errorf("reads: %v", verdicts)
	}
}

func TestReadsAreCountedByUserInMonotonicTime(t *testing.T) {
	calls, elapsed := newCalls(t)
	var got []bool
	for _, verdict := range calls.AdmitReads([]string{"ann", "ann", "bob", "ann"}) {
		got = append(got, verdict.OK)
	}
	if want := []bool{true, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("admitted %v, want %v", got, want)
	}
	if _, refusal := calls.AdmitRead(calls.Reads, ann); refusal == nil || !errors.Is(refusal, counter.RateLimited) {
		t.Errorf("a single read after them: %v", refusal)
	}
	*elapsed += 2 * time.Second
	if quota, refusal := calls.AdmitRead(calls.Reads, ann); refusal != nil || quota.Remaining != 1 {
		t.Errorf("after the window: %+v, %v", quota, refusal)
	}
}

// A mutation of an earlier term that was not applied before this term began is not in the log.
func TestANewTermForgetsMutationsInFlight(t *testing.T) {
	calls, _ := newCalls(t)
	m := &counter.Mutation{Caller: ann}
	calls.AdmitMutation(m, 5000)
	calls.AdmitMutation(m, 5000)
	calls.AppliedTerm = func() uint64 { return 2 }
	for i, want := range []bool{true, true, false} {
		if got := calls.AdmitMutation(m, 5010).OK; got != want {
			t.Errorf("mutation %d of the new term is admitted: %v", i, got)
		}
	}
}
