package client_test

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
)

// httpSyntax matches the names of JSON fields in quotation marks, and advice about URLs.
var httpSyntax = regexp.MustCompile(`"(` + strings.Join(counter.Kind(0).Options(), "|") + `|keys|counters|all|user|modRevision)"|URL`)

// TestMistakesAreExplainedInGoTerms tries each operation with every pair of options.
func TestMistakesAreExplainedInGoTerms(t *testing.T) {
	c := dial(t, nil, serve(t, hang))
	must(c.Close()) // so that a valid batch fails at once
	options := []client.CallOption{
		client.Min(5), client.Max(3), client.Clamp(), client.TTL(time.Hour), client.TTLIfNone(time.Hour), client.Hold("h"),
		client.Existing(), client.Exclusive("a", "b"), client.KeepLowest(), client.Expire(counter.Expiry{Rule: counter.ExpireNever, IfNone: true}),
	}
	operations := []counter.Operation{client.OpDelete("g"), client.OpWithdraw("g", "ann"), client.OpRequire("g", nil), client.OpRequireAll("g")}
	for _, first := range options {
		for _, second := range options {
			for _, values := range []amounts{{}, {"a": 1}, {"a": -1}} {
				operations = append(operations,
					client.OpSet("g", values, first, second), client.OpIncrease("g", values, first, second),
					client.OpDecrease("g", values, first, second), client.OpContribute("g", "ann", values, first, second),
					client.OpIncreaseContribution("g", "ann", values, first, second), client.OpRequire("g", values, first, second))
			}
			operations = append(operations, client.OpRequireKeys("g", nil, first, second), client.OpRequireAll("g", first, second))
		}
	}
	mistakes := 0
	for _, o := range operations {
		if _, err := c.Batch(t.Context(), []counter.Operation{o}); errors.Is(err, counter.InvalidRequest) {
			if mistakes++; httpSyntax.MatchString(err.Error()) {
				t.Fatalf("%+v: %v", o, err)
			}
		}
	}
	if mistakes < len(operations)/2 {
		t.Errorf("only %d of %d operations were refused", mistakes, len(operations))
	}
	if _, err := c.Delete(t.Context(), "g"); err == nil || !strings.Contains(err.Error(), "use DeleteAll") {
		t.Errorf("a delete without keys: %v", err)
	}
}
