package client_test

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server/servertest"
)

type amounts = map[string]int64

func TestConditions(t *testing.T) {
	c, ctx := servertest.Start(t).Client(), t.Context()
	setup, err := c.Batch(ctx, []counter.Operation{client.OpSet("g", amounts{"a": 5}), client.OpContribute("g", "ann", amounts{"b": 2})})
	must(err)
	var applied int64
	for name, test := range map[string]struct {
		condition counter.Operation
		found     *counter.Counter // nil if the condition is met
	}{
		"equal":                {client.OpRequire("g", amounts{"a": 5, "missing": 0}), nil},
		"different":            {client.OpRequire("g", amounts{"a": 5, "b": 3}), &counter.Counter{Key: "b", Value: 2}},
		"within":               {client.OpRequireKeys("g", []string{"a", "b"}, client.Min(2), client.Max(5)), nil},
		"missing":              {client.OpRequireKeys("g", []string{"c"}, client.Min(1)), &counter.Counter{Key: "c"}},
		"a contribution":       {client.OpRequire("g", amounts{"a": 0, "b": 2}, client.OfUser("ann")), nil},
		"no contribution":      {client.OpRequireAll("g", client.OfUser("bob"), client.Min(0), client.Max(0)), nil},
		"some contribution":    {client.OpRequireAll("g", client.OfUser("ann"), client.Min(0), client.Max(0)), &counter.Counter{Key: "b", Value: 2}},
		"the revision":         {client.OpRequireRevision("g", setup.Revision), nil},
		"another revision":     {client.OpRequireRevision("g", 0), &counter.Counter{Value: int64(setup.Revision)}},
		"an earlier operation": {client.OpRequire("an earlier operation", amounts{"n": 0}), &counter.Counter{Key: "n", Value: 1}},
	} {
		batch := []counter.Operation{client.OpIncrease(name, amounts{"n": 1}), client.OpIncrease("sum", amounts{"n": 1}), test.condition}
		for range 2 { // the second answer is from the idempotency table
			_, err := c.Batch(ctx, batch, client.IdempotencyKey(name))
			refusal, _ := errors.AsType[*counter.Error](err)
			if test.found == nil && err == nil {
				continue
			}
			if test.found == nil || !errors.Is(err, counter.ConditionFailed) || *refusal.Operation != 2 || refusal.Key != test.found.Key || refusal.Value != test.found.Value {
				t.Errorf("%s: got %#v (%v), want %v", name, refusal, err, test.found)
			}
		}
		if test.found == nil {
			applied++
		}
	}
	if sum, err := c.Counter("sum", "n").Get(ctx); sum != applied {
		t.Errorf("%d batches were applied (%v), want %d", sum, err, applied)
	}
}

func TestBatchDeletesAndEndsHolds(t *testing.T) {
	c, ctx := servertest.Start(t).Client(), t.Context()
	_, err := c.Batch(ctx, []counter.Operation{
		client.OpSet("g", amounts{"gone": 1, "kept": 2}),
		client.OpIncrease("g", amounts{"whole": 5}, client.Hold("a"), client.TTL(time.Hour)),
		client.OpIncrease("g", amounts{"part": 5}, client.Hold("b"), client.TTL(time.Hour)),
	})
	must(err)
	result, err := c.Batch(ctx, []counter.Operation{
		client.OpDelete("g", "gone", "missing"),
		client.OpConfirmHold("g", "a"),
		client.OpSettleHold("g", "b", amounts{"part": 3}),
		client.OpReleaseHold("g", "a"), // both have ended, so these undo nothing
		client.OpReleaseHold("g", "b"),
		client.OpRequire("g", amounts{"gone": 0, "kept": 2, "whole": 5, "part": 3}),
	})
	must(err)
	if got := result.Outcomes; !slices.Equal(got[0].Deleted, []string{"gone"}) || got[1].EndedHolds != 1 || got[2].EndedHolds != 1 {
		t.Errorf("got %+v", got)
	}
}

func TestConditionalSetWithOnce(t *testing.T) {
	c := servertest.Start(t).Client()
	set := func(id string) (counter.Result, error) {
		return c.Set(t.Context(), "g", amounts{"a": 1}, client.IfAbsent(), client.Once(id, time.Hour))
	}
	if result, err := set("first"); err != nil || len(result.Outcomes) != 1 || !slices.Equal(result.Outcomes[0].Counters, []counter.Counter{{Key: "a", Value: 1}}) {
		t.Errorf("got %+v, %v", result, err)
	}
	for id, want := range map[string]counter.Code{"first": counter.AlreadyApplied, "second": counter.RevisionMismatch} {
		if _, err := set(id); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %s", id, err, want)
		}
	}
}

func TestMistakesInOperationsAreRefused(t *testing.T) {
	c, one := servertest.Start(t).Client(), amounts{"a": 1}
	for want, o := range map[string]counter.Operation{
		"pass them to Batch":    client.OpIncrease("g", one, client.Once("id", time.Hour)),
		"put OpRequireRevision": client.OpSet("g", one, client.IfAbsent()),
		"hold":                  client.OpIncrease("g", one, client.Hold(""), client.TTL(time.Hour)),
		"Expiry.Ms":             client.OpIncrease("g", one, client.Expire(counter.Expiry{Ms: 60000})),
		"name of a user":        client.OpRequire("g", one, client.OfUser("")),
		"only to conditions":    client.OpContribute("g", "ann", one, client.OfUser("bob")),
		"option Min or Max":     client.OpRequireAll("g"),
		"names no counter":      client.OpRequireKeys("g", nil, client.Min(1)),
		"use OpRequireKeys":     client.OpRequire("g", one, client.Min(1)),
		"name at least one":     client.OpRequire("g", nil),
		"the option Clamp":      client.OpRequireAll("g", client.Min(0), client.Clamp()),
		"leave the operation":   {Kind: counter.Require, Group: "g"},
		"client.TTL":            {Kind: counter.Increase, Group: "g", Counters: []counter.Counter{{Key: "a"}}, Expiry: counter.Expiry{Ms: 60000}},
		"client.TTLIfNone":      {Kind: counter.Increase, Group: "g", Counters: []counter.Counter{{Key: "a"}}, Expiry: counter.Expiry{IfNone: true}},
	} {
		_, err := c.Batch(t.Context(), []counter.Operation{client.OpDeleteAll("g"), o})
		if refusal, _ := errors.AsType[*counter.Error](err); !errors.Is(err, counter.InvalidRequest) || !strings.Contains(err.Error(), want) || *refusal.Operation != 1 {
			t.Errorf("got %v, want an error of operation 1 with %q", err, want)
		}
	}
}

func TestExpiryWithoutItsRuleIsRefused(t *testing.T) {
	c := servertest.Start(t).Client()
	_, err := c.Increase(t.Context(), "g", amounts{"a": 1}, client.Expire(counter.Expiry{Ms: 60000}))
	if refusal, _ := errors.AsType[*counter.Error](err); !errors.Is(err, counter.InvalidRequest) || !strings.Contains(err.Error(), "client.TTL") || refusal.Operation != nil {
		t.Errorf("got %v, want advice, and no index of an operation", err)
	}
	if value, err := c.Counter("g", "a").Get(t.Context()); !errors.Is(err, counter.CounterNotFound) {
		t.Errorf("the counter is %d (%v), want none", value, err)
	}
}

// A literal such as Bounds{Min: 0} must not compile, because nothing can tell it from Bounds{}.
func TestLiteralsCannotSetALimit(t *testing.T) {
	for _, literal := range []reflect.Type{reflect.TypeFor[counter.Bounds](), reflect.TypeFor[counter.Condition]()} {
		for field := range literal.Fields() {
			if field.IsExported() && field.Type.Kind() != reflect.Bool {
				t.Errorf("%s{%s: 0} compiles, and has no effect", literal, field.Name)
			}
		}
	}
}
