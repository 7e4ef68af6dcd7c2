package counter_test

import (
	"strings"
	"testing"

	"tally/counter"
)

func TestOnceIsChecked(t *testing.T) {
	hour := counter.Expiry{Rule: counter.ExpireAfter, Ms: 3_600_000}
	once := func(group, id string, e counter.Expiry) counter.Operation {
		return counter.Operation{Kind: counter.Once, Group: group, ID: id, Expiry: e}
	}
	type batch = []counter.Operation
	longest := strings.Repeat("é", counter.IDCharactersMax)
	for name, c := range map[string]struct {
		operations batch
		param      string // "" if the batch is valid
	}{
		"the longest ID":       {batch{once("g", longest, hour)}, ""},
		"a time":               {batch{once("g", "a", counter.Expiry{Rule: counter.ExpireAt, Ms: 1})}, ""},
		"one ID in two groups": {batch{once("g", "a", hour), once("h", "a", hour), once("g", "b", hour)}, ""},
		"one ID twice":         {batch{once("g", "a", hour), once("g", "a", hour)}, "id"},
		"no ID":                {batch{once("g", "", hour)}, "id"},
		"a longer ID":          {batch{once("g", longest+"x", hour)}, "id"},
		"a line break":         {batch{once("g", "a\n", hour)}, "id"},
		"no ttl":               {batch{once("g", "a", counter.Expiry{})}, "ttl"},
		"for ever":             {batch{once("g", "a", counter.Expiry{Rule: counter.ExpireNever})}, "ttl"},
		"ttlIfNone":            {batch{once("g", "a", counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000, IfNone: true})}, "ttlIfNone"},
		"counters":             {batch{{Kind: counter.Once, Group: "g", ID: "a", Expiry: hour, Counters: counters(1)}}, "counters"},
		"an ID of an increase": {batch{{Kind: counter.Increase, Group: "g", ID: "a", Counters: counters(1)}}, "id"},
	} {
		err := (&counter.Mutation{Operations: c.operations, Batch: true}).Check()
		if (err == nil) != (c.param == "") || err != nil && (err.Code != counter.InvalidRequest || err.Param != c.param || *err.Operation != len(c.operations)-1) {
			t.Errorf("%s: got %+v, want an error for %q", name, err, c.param)
		}
	}
	if err := (&counter.Mutation{Operations: batch{once("g", "a", hour)}, Independent: true}).Check(); err == nil {
		t.Error("an independent operation can be a once")
	}
}
