package client_test

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
)

func TestEveryChangeTakesOnce(t *testing.T) {
	url, stop := startNode()
	defer stop()
	c, err := client.New([]string{url}, client.WithTimeout(time.Minute))
	must(err)
	defer func() { must(c.Close()) }()
	ctx, one := t.Context(), map[string]int64{"a": 1}
	hold := func(id string) {
		_, err := c.Increase(ctx, "g", one, client.Hold(id), client.TTL(time.Hour))
		must(err)
	}
	hold("confirmed")
	hold("settled")
	withdraw := []counter.Operation{{Kind: counter.Withdraw, Group: "g", Contributor: "ann", Keys: []string{"a"}}, {}}

	type option = client.CallOption
	for i, change := range []func(option) (counter.Result, error){
		func(o option) (counter.Result, error) { return c.Set(ctx, "g", map[string]int64{"b": 1}, o) },
		func(o option) (counter.Result, error) { return c.Increase(ctx, "g", one, o) },
		func(o option) (counter.Result, error) { return c.Decrease(ctx, "g", one, o, client.Min(0)) },
		func(o option) (counter.Result, error) { return c.ConfirmHold(ctx, "g", "confirmed", o) },
		func(o option) (counter.Result, error) { return c.SettleHold(ctx, "g", "settled", one, o) },
		func(o option) (counter.Result, error) { return c.ReleaseHold(ctx, "g", "released", o) },
		func(o option) (counter.Result, error) { return c.Contribute(ctx, "g", "ann", one, o) },
		func(o option) (counter.Result, error) { return c.IncreaseContribution(ctx, "g", "ann", one, o) },
		func(o option) (counter.Result, error) { return c.Batch(ctx, withdraw[:1], o) },
		func(o option) (counter.Result, error) { return c.WithdrawKeys(ctx, "g", "ann", []string{"a"}, o) },
		func(o option) (counter.Result, error) { return c.DeleteKeys(ctx, "g", []string{"a"}, o) },
		func(o option) (counter.Result, error) { return c.DeleteAll(ctx, "g", o) },
	} {
		once := client.Once(string(rune('a'+i)), time.Hour)
		if result, err := change(once); err != nil || len(result.Outcomes) != 1 {
			t.Fatalf("change %d: %+v, %v", i, result, err)
		}
		_, err := change(once)
		if refusal, ok := errors.AsType[*counter.Error](err); !ok || refusal.Code != counter.AlreadyApplied || refusal.Operation != nil {
			t.Errorf("change %d again: %v", i, err)
		}
	}
	if withdraw[1].Kind != 0 {
		t.Error("Batch has written behind the caller's operations")
	}

	// The order of a payment's lines must not decide where its ID is stored.
	hat, mug := client.OpIncrease("hat", one), client.OpIncrease("mug", one)
	for _, step := range []struct {
		lines []counter.Operation
		once  option
		want  error
	}{
		{[]counter.Operation{hat, mug}, client.Once("payment", time.Hour), counter.InvalidRequest},
		{[]counter.Operation{hat}, client.OnceIn("", "payment", time.Hour), counter.InvalidRequest},
		{[]counter.Operation{hat, mug}, client.OnceIn("shop", "payment", time.Hour), nil},
		{[]counter.Operation{mug, hat}, client.OnceIn("shop", "payment", time.Hour), counter.AlreadyApplied},
	} {
		if _, err := c.Batch(ctx, step.lines, step.once); !errors.Is(err, step.want) {
			t.Errorf("%+v: %v, want %v", step.lines, err, step.want)
		}
	}
	if _, err := c.Set(ctx, "new", one, client.IfAbsent(), client.OnceIn("shop", "payment", time.Hour)); !errors.Is(err, counter.AlreadyApplied) {
		t.Errorf("a conditional set with the ID of another group: %v", err)
	}

	// The option and the operation name the same ID.
	id := counter.Operation{Kind: counter.Once, Group: "g", ID: "a", Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000}}
	if _, err := c.Batch(ctx, []counter.Operation{id}); !errors.Is(err, counter.AlreadyApplied) {
		t.Errorf("the operation: %v", err)
	}
	_, err = c.Batch(ctx, []counter.Operation{{Kind: counter.Confirm, Group: "g", Hold: "h"}}, client.Once("new", time.Hour))
	if refusal, ok := errors.AsType[*counter.Error](err); !ok || refusal.Code != counter.HoldNotFound || *refusal.Operation != 0 {
		t.Errorf("a refused batch: %v", err)
	}
	if _, err := c.Batch(ctx, nil, client.Once("new", time.Hour)); !errors.Is(err, counter.InvalidRequest) {
		t.Errorf("an empty batch: %v", err)
	}
	for _, options := range [][]option{{client.Once("", time.Hour)}, {client.Once("new", 0)}} {
		if _, err := c.Set(ctx, "g", one, options...); !errors.Is(err, counter.InvalidRequest) {
			t.Errorf("invalid options: %v", err)
		}
	}
}

// TestOnceInSharedRequests makes so many calls at the same time that they share requests.
func TestOnceInSharedRequests(t *testing.T) {
	url, stop := startNode()
	defer stop()
	c, err := client.New([]string{url}, client.WithTimeout(time.Minute))
	must(err)
	defer func() { must(c.Close()) }()
	const ids = 100
	var applied atomic.Int64
	var calls sync.WaitGroup
	for i := range 3 * ids {
		calls.Go(func() {
			result, err := c.Increase(t.Context(), "g", map[string]int64{"a": 1}, client.Once(strconv.Itoa(i/3), time.Hour))
			if err == nil && len(result.Outcomes) == 1 {
				applied.Add(1)
			} else if !errors.Is(err, counter.AlreadyApplied) {
				t.Errorf("call %d: %+v, %v", i, result, err)
			}
		})
	}
	calls.Wait()
	if value, err := c.Counter("g", "a").Get(t.Context()); value != ids || applied.Load() != ids {
		t.Errorf("%d calls were applied, and the counter is %d (%v); want %d", applied.Load(), value, err, ids)
	}
}
