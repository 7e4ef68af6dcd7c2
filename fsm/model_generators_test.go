package fsm_test

import (
	"fmt"

	"pgregory.net/rapid"

	"tally/counter"
)

// operations generates one operation. revision is that of the previous entry.
func operations(revision uint64) *rapid.Generator[counter.Operation] {
	return rapid.Custom(func(t *rapid.T) counter.Operation {
		info := rapid.SampledFrom(counter.AllKinds()).Draw(t, "kind")
		o := counter.Operation{Kind: info.Kind, Group: groupIDs.Draw(t, "group")}
		o.Condition.Checked = rapid.IntRange(0, 4).Draw(t, "checked") == 0
		if o.Condition.Checked {
			o.Condition = counter.AtModRevision(rapid.SampledFrom([]uint64{0, revision, revision + 1, max(revision, 1) - 1}).Draw(t, "modRevision"))
		}
		if o.Kind == counter.Once {
			o.ID, o.Expiry = holdIDs.Draw(t, "ID"), counter.Expiry{Rule: counter.ExpireAfter, Ms: rapid.Int64Range(1, 50).Draw(t, "ms")}
			return o
		}
		if o.Kind == counter.Require {
			return withTest(t, o)
		}
		o.Existing = rapid.IntRange(0, 9).Draw(t, "must exist") == 9
		if info.Contributes {
			o.Contributor, o.ContributionMax = holdIDs.Draw(t, "user"), rapid.SampledFrom([]int64{0, 0, 0, 2}).Draw(t, "contributionMax")
		}
		if info.Contributes && !info.TakesKeys { // it only orders a ranking, which the model does not have
			o.Tiebreak = rapid.Int64Range(0, 2).Draw(t, "tiebreak")
		}
		if o.Kind == counter.Set || o.Kind == counter.Contribute {
			o.Keep = counter.Keep(rapid.IntRange(0, 2).Draw(t, "keep"))
		}
		if info.Contributes && !info.TakesKeys && o.Keep == 0 {
			o.Exclusive = rapid.SliceOfN(keys, 0, 3).Draw(t, "exclusive")
		}
		if (info.HasDelta || info.Contributes && !info.TakesKeys) && rapid.Bool().Draw(t, "bounded") {
			o.Bounds = counter.Bounds{HasMin: rapid.Bool().Draw(t, "hasMin"), HasMax: rapid.Bool().Draw(t, "hasMax"), Clamp: rapid.Bool().Draw(t, "clamp")}
			if o.Bounds.HasMin {
				o.Bounds = o.Bounds.WithMin(values.Draw(t, "min"))
			}
			if o.Bounds.HasMax {
				o.Bounds = o.Bounds.WithMax(values.Draw(t, "max"))
			}
		}
		if info.EndsHold {
			o.Hold = holdIDs.Draw(t, "hold")
			if o.Kind == counter.Confirm && rapid.Bool().Draw(t, "settles") {
				o.Counters = []counter.Counter{by(keys.Draw(t, "key"), rapid.Int64Range(0, 3).Draw(t, "used"))}
			}
			return o
		}
		if info.HasDelta && rapid.IntRange(0, 2).Draw(t, "held") == 0 {
			o.Hold = holdIDs.Draw(t, "hold")
			o.Expiry = counter.Expiry{Rule: counter.ExpireAfter, Ms: rapid.Int64Range(1, 50).Draw(t, "ms")}
		} else if !info.TakesKeys && rapid.IntRange(0, 3).Draw(t, "expiring") == 0 {
			o.Expiry = counter.Expiry{Rule: counter.ExpiryRule(rapid.IntRange(0, 3).Draw(t, "rule")), IfNone: rapid.Bool().Draw(t, "ifNone")}
			o.Expiry.Existing = !info.Contributes && o.Expiry.Rule != counter.KeepExpiry && rapid.Bool().Draw(t, "existing")
			if o.Expiry.Rule > counter.ExpireNever {
				o.Expiry.Ms = rapid.Int64Range(1, 100).Draw(t, "ms")
			}
		}
		if (o.Kind == counter.Set || info.HasDelta) && o.Hold == "" {
			o.Inherit = rapid.Bool().Draw(t, "inherit")
			canBeWhole := o.Kind != counter.Decrease && o.Keep == 0 && o.Expiry.Rule != counter.KeepExpiry && !o.Expiry.IfNone
			o.Whole = canBeWhole && rapid.Bool().Draw(t, "whole")
		}
		switch {
		case o.Whole && o.Kind == counter.Increase:
			o.Counters = []counter.Counter{by(keys.Draw(t, "key"), 0)}
		case o.Whole:
			o.Counters = []counter.Counter{by(keys.Draw(t, "key"), values.Draw(t, "value"))}
		case !info.TakesKeys:
			for _, key := range rapid.SliceOfNDistinct(keys, 1, 20, rapid.ID[string]).Draw(t, "keys") {
				o.Counters = append(o.Counters, by(key, values.Draw(t, "value")))
			}
		case !info.Contributes && rapid.Bool().Draw(t, "all"):
			o.All = true
		default:
			o.Keys = rapid.SliceOfNDistinct(keys, 1, 4, rapid.ID[string]).Draw(t, "keys")
		}
		return o
	})
}

// contestedOperations generates operations that meet each other's holds and contributions, which those
// on random counters rarely do.
var contestedOperations = rapid.Custom(func(t *rapid.T) counter.Operation {
	id, c := holdIDs.Draw(t, "ID"), by(fmt.Sprint("k", rapid.IntRange(0, 1).Draw(t, "key")), rapid.Int64Range(-1, 1).Draw(t, "value"))
	keep := rapid.SampledFrom([]counter.Keep{counter.KeepLowest, counter.KeepHighest, 0}).Draw(t, "keep")
	hold := held(id, rapid.Int64Range(20, 200).Draw(t, "ms"), increase("a", c))
	bounded := rapid.SampledFrom([]counter.Operation{hold, increase("a", c), contribute(id, "a", c)}).Draw(t, "bounded")
	bounded.Bounds = counter.Bounds{Clamp: rapid.Bool().Draw(t, "clamp")}.WithMin(0).WithMax(1)
	expiring := increase("a", by(c.Key, 0))
	expiring.Expiry = counter.Expiry{Rule: counter.ExpireAt, Ms: 1}
	return rapid.SampledFrom([]counter.Operation{
		held(id, 200, increase("a", by("k0", 1), by("k1", 1))), bounded, expiring, confirm("a", id, by(c.Key, 0)), remove("a", c.Key),
		contribute(id, "a", by(c.Key, 2)),
		hold, confirm("a", id), keeping(keep, contribute(id, "a", c)), keeping(keep, set("a", c)), release("a", id),
	}).Draw(t, "operation")
})

// withTest adds what a Require tests.
func withTest(t *rapid.T, o counter.Operation) counter.Operation {
	o.Contributor = rapid.SampledFrom([]string{"", "h1", "h2"}).Draw(t, "user")
	small := rapid.Int64Range(-2, 2)
	switch rapid.IntRange(0, 2).Draw(t, "form") {
	case 0:
		o.Counters = []counter.Counter{by(keys.Draw(t, "key"), small.Draw(t, "value"))}
		return o
	case 1:
		o.Keys = rapid.SliceOfNDistinct(keys, 1, 4, rapid.ID[string]).Draw(t, "keys")
	default:
		o.All = true
	}
	if rapid.Bool().Draw(t, "hasMin") {
		o.Bounds = o.Bounds.WithMin(small.Draw(t, "min"))
	}
	if rapid.Bool().Draw(t, "hasMax") {
		o.Bounds = o.Bounds.WithMax(small.Draw(t, "max"))
	}
	return o
}

func mutations(revision uint64) *rapid.Generator[counter.Mutation] {
	return rapid.Custom(func(t *rapid.T) counter.Mutation {
		list := rapid.SliceOfN(operations(revision), 1, 5).Draw(t, "operations")
		return counter.Mutation{Operations: list, Batch: len(list) > 1, Independent: rapid.Bool().Draw(t, "independent")}
	})
}

// fullGroup adds as many counters to a group as it can have. Random mutations rarely do.
func fullGroup() counter.Mutation {
	o := counter.Operation{Kind: counter.Increase, Group: "a"}
	for i := range counter.GroupCountersMax {
		o.Counters = append(o.Counters, by(fmt.Sprint("k", i), 1))
	}
	return counter.Mutation{Operations: []counter.Operation{o}}
}
