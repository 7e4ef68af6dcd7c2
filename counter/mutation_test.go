package counter_test

import (
	"fmt"
	"strings"
	"testing"

	"tally/counter"
)

// counters returns that many counters with different keys.
func counters(count int) []counter.Counter {
	list := make([]counter.Counter, count)
	for i := range list {
		list[i].Key = fmt.Sprint("k", i)
	}
	return list
}

// keys returns that many different keys.
func keys(count int) []string {
	list := make([]string, count)
	for i := range list {
		list[i] = fmt.Sprint("k", i)
	}
	return list
}

func TestBatchHoldsACounterOnce(t *testing.T) {
	hold := func(group, id, key string) counter.Operation {
		return counter.Operation{Kind: counter.Decrease, Group: group, Hold: id, Counters: []counter.Counter{{Key: key, Value: 2}},
			Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 60_000}}
	}
	line := hold("hall", "cart", "seats")
	for name, c := range map[string]struct {
		between counter.Operation
		refused bool
	}{
		"another key":             {hold("hall", "cart", "boxes"), true},
		"another group":           {hold("club", "cart", "seats"), true},
		"another hold":            {hold("hall", "other", "seats"), true},
		"another hold released":   {counter.Operation{Kind: counter.Release, Group: "hall", Hold: "other"}, true},
		"released elsewhere":      {counter.Operation{Kind: counter.Release, Group: "club", Hold: "cart"}, true},
		"another counter deleted": {counter.Operation{Kind: counter.Delete, Group: "hall", Keys: []string{"boxes"}}, true},
		"released":                {counter.Operation{Kind: counter.Release, Group: "hall", Hold: "cart"}, false},
		"confirmed":               {counter.Operation{Kind: counter.Confirm, Group: "hall", Hold: "cart"}, false},
		"the counter deleted":     {counter.Operation{Kind: counter.Delete, Group: "hall", Keys: []string{"seats"}}, false},
		"the group deleted":       {counter.Operation{Kind: counter.Delete, Group: "hall", All: true}, false},
	} {
		err := (&counter.Mutation{Batch: true, Operations: []counter.Operation{line, c.between, line}}).Check()
		if (err != nil) != c.refused || err != nil && (err.Code != counter.InvalidRequest || *err.Operation != 2 || err.Param != "hold") {
			t.Errorf("%s: got %v, want a refusal of the last operation: %t", name, err, c.refused)
		}
	}
}

func TestMutationCheck(t *testing.T) {
	good := counter.Operation{Kind: counter.Increase, Group: "g", Counters: counters(1)}
	for _, c := range []struct {
		name      string
		operation counter.Operation
		code      counter.Code // "" if the mutation is valid
	}{
		{"set", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(20)}, ""},
		{"increase", good, ""},
		{"decrease", counter.Operation{Kind: counter.Decrease, Group: "g", Counters: counters(1)}, ""},
		{"delete keys", counter.Operation{Kind: counter.Delete, Group: "g", Keys: keys(100)}, ""},
		{"delete all", counter.Operation{Kind: counter.Delete, Group: "g", All: true}, ""},
		{"condition", counter.Operation{Kind: counter.Delete, Group: "g", All: true, Condition: counter.AtModRevision(7)}, ""},
		{"no kind", counter.Operation{Group: "g", Counters: counters(1)}, counter.InvalidRequest},
		{"an unknown kind", counter.Operation{Kind: 255, Group: "g", Counters: counters(1)}, counter.InvalidRequest},
		{"no group", counter.Operation{Kind: counter.Set, Counters: counters(1)}, counter.InvalidGroup},
		{"a bad group", counter.Operation{Kind: counter.Delete, Group: "..", All: true}, counter.InvalidGroup},
		{"no counters", counter.Operation{Kind: counter.Set, Group: "g"}, counter.InvalidRequest},
		{"21 counters", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(21)}, counter.TooManyCounters},
		{"a bad key", counter.Operation{Kind: counter.Set, Group: "g", Counters: []counter.Counter{{Key: "\x00"}}}, counter.InvalidKey},
		{"a key twice", counter.Operation{Kind: counter.Set, Group: "g", Counters: append(counters(3), counters(1)...)}, counter.InvalidRequest},
		{"set with keys", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Keys: keys(1)}, counter.InvalidRequest},
		{"increase of all", counter.Operation{Kind: counter.Increase, Group: "g", Counters: counters(1), All: true}, counter.InvalidRequest},
		{"delete of counters", counter.Operation{Kind: counter.Delete, Group: "g", Counters: counters(1)}, counter.InvalidRequest},
		{"bounds", counter.Operation{Kind: counter.Decrease, Group: "g", Counters: counters(1), Bounds: counter.Bounds{Clamp: true}.WithMin(-1).WithMax(-1)}, ""},
		{"set with bounds", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Bounds: counter.Bounds{HasMin: true}}, counter.InvalidRequest},
		{"delete with bounds", counter.Operation{Kind: counter.Delete, Group: "g", All: true, Bounds: counter.Bounds{HasMin: true}}, counter.InvalidRequest},
		{"clamp without bounds", counter.Operation{Kind: counter.Increase, Group: "g", Counters: counters(1), Bounds: counter.Bounds{Clamp: true}}, counter.InvalidRequest},
		{"min over max", counter.Operation{Kind: counter.Increase, Group: "g", Counters: counters(1), Bounds: counter.Bounds{HasMin: true}.WithMax(-1)}, counter.InvalidRequest},
		{"expiry", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000, IfNone: true}}, ""},
		{"an expiry too soon", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 999}}, counter.InvalidRequest},
		{"an unknown expiry", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Expiry: counter.Expiry{Rule: 4}}, counter.InvalidRequest},
		{"never, if there is none", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Expiry: counter.Expiry{Rule: counter.ExpireNever, IfNone: true}}, counter.InvalidRequest},
		{"delete with an expiry", counter.Operation{Kind: counter.Delete, Group: "g", All: true, Expiry: counter.Expiry{Rule: counter.ExpireNever}}, counter.InvalidRequest},
		{"a hold", counter.Operation{Kind: counter.Decrease, Group: "g", Counters: counters(2), Hold: "h", Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000}}, ""},
		{"a hold without an end", counter.Operation{Kind: counter.Decrease, Group: "g", Counters: counters(1), Hold: "h"}, counter.InvalidRequest},
		{"a hold that never ends", counter.Operation{Kind: counter.Decrease, Group: "g", Counters: counters(1), Hold: "h", Expiry: counter.Expiry{Rule: counter.ExpireNever}}, counter.InvalidRequest},
		{"a hold that cannot be renewed", counter.Operation{Kind: counter.Decrease, Group: "g", Counters: counters(1), Hold: "h", Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000, IfNone: true}}, counter.InvalidRequest},
		{"a long hold", counter.Operation{Kind: counter.Release, Group: "g", Hold: strings.Repeat("h", 129)}, counter.InvalidRequest},
		{"set with a hold", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Hold: "h", Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000}}, counter.InvalidRequest},
		{"delete with a hold", counter.Operation{Kind: counter.Delete, Group: "g", All: true, Hold: "h"}, counter.InvalidRequest},
		{"confirm", counter.Operation{Kind: counter.Confirm, Group: "g", Hold: "h"}, ""},
		{"settle", counter.Operation{Kind: counter.Confirm, Group: "g", Hold: "h", Counters: counters(20)}, ""},
		{"settle 21 counters", counter.Operation{Kind: counter.Confirm, Group: "g", Hold: "h", Counters: counters(21)}, counter.TooManyCounters},
		{"settle no counter", counter.Operation{Kind: counter.Confirm, Group: "g", Hold: "h", Counters: counters(0)}, counter.InvalidRequest},
		{"settle a negative amount", counter.Operation{Kind: counter.Confirm, Group: "g", Hold: "h", Counters: []counter.Counter{{Key: "a", Value: -1}}}, counter.InvalidRequest},
		{"settle with bounds", counter.Operation{Kind: counter.Confirm, Group: "g", Hold: "h", Counters: counters(1), Bounds: counter.Bounds{HasMin: true}}, counter.InvalidRequest},
		{"confirm nothing", counter.Operation{Kind: counter.Confirm, Group: "g"}, counter.InvalidRequest},
		{"release counters", counter.Operation{Kind: counter.Release, Group: "g", Hold: "h", Counters: counters(1)}, counter.InvalidRequest},
		{"contribute", counter.Operation{Kind: counter.Contribute, Group: "g", Contributor: "ann", Counters: counters(2), Exclusive: keys(20), Bounds: counter.Bounds{HasMax: true}}, ""},
		{"increase a contribution", counter.Operation{Kind: counter.IncreaseContribution, Group: "g", Contributor: "ann", Counters: counters(1), ContributionMax: 1}, ""},
		{"withdraw", counter.Operation{Kind: counter.Withdraw, Group: "g", Contributor: "ann", Keys: keys(20)}, ""},
		{"contribute without a user", counter.Operation{Kind: counter.Contribute, Group: "g", Counters: counters(1)}, counter.InvalidRequest},
		{"a long user", counter.Operation{Kind: counter.Contribute, Group: "g", Contributor: strings.Repeat("u", 129), Counters: counters(1)}, counter.InvalidRequest},
		{"increase with a user", counter.Operation{Kind: counter.Increase, Group: "g", Contributor: "ann", Counters: counters(1)}, counter.InvalidRequest},
		{"an exclusive set", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Exclusive: keys(1)}, counter.InvalidRequest},
		{"a negative maximum", counter.Operation{Kind: counter.Contribute, Group: "g", Contributor: "ann", Counters: counters(1), ContributionMax: -1}, counter.InvalidRequest},
		{"a bad exclusive key", counter.Operation{Kind: counter.Contribute, Group: "g", Contributor: "ann", Counters: counters(1), Exclusive: []string{""}}, counter.InvalidKey},
		{"21 with the exclusive ones", counter.Operation{Kind: counter.Contribute, Group: "g", Contributor: "ann", Counters: []counter.Counter{{Key: "a"}}, Exclusive: keys(20)}, counter.TooManyCounters},
		{"withdraw 21", counter.Operation{Kind: counter.Withdraw, Group: "g", Contributor: "ann", Keys: keys(21)}, counter.TooManyCounters},
		{"withdraw all", counter.Operation{Kind: counter.Withdraw, Group: "g", Contributor: "ann", All: true}, counter.InvalidRequest},
		{"withdraw with bounds", counter.Operation{Kind: counter.Withdraw, Group: "g", Contributor: "ann", Keys: keys(1), Bounds: counter.Bounds{HasMin: true}}, counter.InvalidRequest},
		{"keep", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Keep: counter.KeepLowest}, ""},
		{"an unknown keep", counter.Operation{Kind: counter.Set, Group: "g", Counters: counters(1), Keep: 3}, counter.InvalidRequest},
		{"increase with keep", counter.Operation{Kind: counter.Increase, Group: "g", Counters: counters(1), Keep: counter.KeepHighest}, counter.InvalidRequest},
		{"keep with exclusive", counter.Operation{Kind: counter.Contribute, Group: "g", Contributor: "ann", Counters: counters(1), Exclusive: keys(2), Keep: counter.KeepHighest}, counter.InvalidRequest},
		{"delete nothing", counter.Operation{Kind: counter.Delete, Group: "g"}, counter.InvalidRequest},
		{"delete keys and all", counter.Operation{Kind: counter.Delete, Group: "g", Keys: keys(1), All: true}, counter.InvalidRequest},
		{"delete 101 keys", counter.Operation{Kind: counter.Delete, Group: "g", Keys: keys(101)}, counter.InvalidRequest},
		{"delete a bad key", counter.Operation{Kind: counter.Delete, Group: "g", Keys: []string{""}}, counter.InvalidKey},
		{"delete a key twice", counter.Operation{Kind: counter.Delete, Group: "g", Keys: []string{"a", "b", "a"}}, counter.InvalidRequest},
	} {
		t.Run(c.name, func(t *testing.T) {
			single := counter.Mutation{Operations: []counter.Operation{c.operation}}
			err := single.Check()
			wantCode(t, "single", err, c.code)
			if err != nil && err.Operation != nil {
				t.Errorf("the error of a single operation names operation %d", *err.Operation)
			}
			batch := counter.Mutation{Operations: []counter.Operation{good, good, c.operation}, Batch: true}
			err = batch.Check()
			wantCode(t, "batch", err, c.code)
			if err != nil && (err.Operation == nil || *err.Operation != 2) {
				t.Errorf("the error of a batch names operation %v, want 2", err.Operation)
			}
		})
	}
}

func TestMutationCheckAsAWhole(t *testing.T) {
	operations := make([]counter.Operation, counter.BatchOperationsMax+1)
	for i := range operations {
		operations[i] = counter.Operation{Kind: counter.Increase, Group: "g", Counters: counters(1)}
	}
	one := operations[:1]
	for _, c := range []struct {
		name     string
		mutation counter.Mutation
		code     counter.Code
	}{
		{"as many operations as can be", counter.Mutation{Operations: operations[:counter.BatchOperationsMax], Batch: true}, ""},
		{"one more", counter.Mutation{Operations: operations, Batch: true}, counter.InvalidRequest},
		{"none", counter.Mutation{}, counter.InvalidRequest},
		{"an empty batch", counter.Mutation{Batch: true}, counter.InvalidRequest},
		{"all that goes with it", counter.Mutation{Operations: one, User: "ada", Limited: true, RequestID: "r", IdempotencyKey: "i"}, ""},
		{"a long user", counter.Mutation{Operations: one, User: strings.Repeat("a", 129)}, counter.InvalidRequest},
		{"a long request ID", counter.Mutation{Operations: one, RequestID: strings.Repeat("a", 129)}, counter.InvalidRequest},
		{"a long idempotency key", counter.Mutation{Operations: one, IdempotencyKey: strings.Repeat("a", 129)}, counter.InvalidRequest},
	} {
		wantCode(t, c.name, c.mutation.Check(), c.code)
	}
}

func TestNegativeAmountNeedsItsBound(t *testing.T) {
	for kind, needed := range map[counter.Kind]string{
		counter.Increase: "min", counter.Decrease: "max", counter.Contribute: "min", counter.IncreaseContribution: "min",
	} {
		for name, bounds := range map[string]counter.Bounds{"none": {}, "min": {HasMin: true}, "max": {HasMax: true}, "both": {HasMin: true, HasMax: true}} {
			for _, amount := range []int64{-1, 0, 1} {
				o := counter.Operation{Kind: kind, Group: "g", Counters: []counter.Counter{{Key: "a", Value: 1}, {Key: "b", Value: amount}}, Bounds: bounds}
				if kind.Info().Contributes {
					o.Contributor = "ann"
				}
				err := (&counter.Mutation{Operations: []counter.Operation{o}}).Check()
				refused := amount < 0 && name != needed && bounds.HasMin != bounds.HasMax
				if (err != nil) != refused || refused && (err.Code != counter.InvalidRequest || err.Param != needed) {
					t.Errorf("%s by %d with the bounds %s: %v", kind, amount, name, err)
				}
			}
		}
	}
}
