package redisapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"tally/counter"
	"tally/internal/access/service"
	"tally/internal/redisapi/internal/script"
	"tally/internal/state/arithmetic"
	"tally/internal/state/draft"
)

// view is what a command sees of the keys, and where it appends its reply. Commands are the same
// whether a client, MULTI or a script sends them. Outside a program, a view serves only reads.
type view struct {
	out      []byte
	protocol version
	now      func() time.Time

	// The rest is set only in a program.
	ctx      context.Context
	engine   *Engine
	draft    *draft.Draft
	caller   *service.Caller
	database int
	outcomes []counter.Outcome // reused for each change
	usage    script.Usage
	running  *script.Call // nil outside a script
	readOnly bool         // the script may change nothing
}

func (v *view) nowMs() int64 {
	if v.draft != nil {
		return v.draft.NowMs
	}
	return v.now().UnixMilli()
}

// execute executes a command in a program. If the command fails, it leaves no change and no reply.
func (v *view) execute(words []string) error {
	start, changes := len(v.out), len(v.draft.Operations)
	err := v.dispatch(words)
	if err != nil {
		v.out = v.out[:start]
		v.draft.RollBack(changes)
		v.engine.record(words[0], err)
	}
	return err
}

func (v *view) dispatch(words []string) error {
	c, err := v.engine.find(words)
	switch {
	case err != nil:
		return err
	case c.run != nil && c.read == nil, c.scripting && v.running != nil:
		return &replyError{"ERR", "command", "This Redis command is not allowed from script"}
	case c.read == nil && v.readOnly:
		return errors.New("Write commands are not allowed from read-only scripts.")
	case c.scripting:
		if err := v.engine.service.CheckScript(v.caller); err != nil {
			return err
		}
	}
	a, err := c.withGroups(v.database, words[1:])
	switch {
	case err != nil:
		return err
	case c.decide != nil:
		return c.decide(v, a)
	case c.parse != nil:
		parsed, err := c.parse(c.change, a)
		if err != nil {
			return err
		}
		return v.change(&parsed, a)
	}
	aspect := counter.AspectValues
	if c.shapeOnly {
		aspect = counter.AspectShape
	}
	count, _ := c.keyCount(a)
	found := make([]counter.Reading, count)
	for i := range found {
		if found[i], err = v.read(a[i], aspect); err != nil {
			return err
		}
	}
	return c.read(v, a, found)
}

// change executes a change. It checks the permission before it looks at a key, so that a caller
// without it learns nothing.
func (v *view) change(c *change, a []string) error {
	met, old := true, int64(0)
	for i := 0; i < len(c.operations) && c.when != nil; i++ {
		found, err := v.intend(&c.operations[i], c.whole)
		if err != nil {
			return err
		}
		if arithmetic.HasStaleDeadline(&c.operations[i], v.nowMs()) {
			return arithmetic.StaleDeadline(&c.operations[i], v.nowMs())
		}
		old, _ = valueOf(&found, plainKey)
		met = c.when(found, &c.operations[i]) && met
	}
	if c.read != nil {
		found, err := v.read(a[0], counter.AspectValues)
		if err == nil {
			err = c.read(v, a, []counter.Reading{found})
		}
		if err != nil || !met {
			return err
		}
	} else if !met {
		v.out = c.appendUnmet(v.out, v.protocol, old)
		return nil
	}
	v.take(c)
	v.outcomes = v.outcomes[:0]
	for _, o := range c.operations {
		outcome, err := v.apply(o, c.whole)
		if v.outcomes = append(v.outcomes, outcome); err != nil {
			return err
		}
	}
	if c.read == nil {
		v.out = c.reply(v.out, v.outcomes)
	}
	return nil
}

// read returns a group, if the caller may read it.
func (v *view) read(group string, aspect counter.Aspect) (counter.Reading, error) {
	if err := v.engine.service.CheckRead(v.caller, group); err != nil {
		return counter.Reading{}, err
	}
	return v.use(group, aspect)
}

// intend returns the group of an operation, if the caller may make the operation. It turns a time
// to live into a time, and moves a time into the range that counters have.
func (v *view) intend(o *counter.Operation, whole bool) (found counter.Reading, _ error) {
	e := &o.Expiry
	if e.Rule == counter.ExpireAfter {
		if e.Ms > math.MaxInt64-v.nowMs() {
			return found, errExpireTime
		}
		e.Rule, e.Ms = counter.ExpireAt, v.nowMs()+e.Ms
	}
	if e.Rule == counter.ExpireAt {
		e.Ms = max(1, min(e.Ms, counter.ExpiryTimeMaxMs))
	}
	if err := v.engine.service.Check(v.caller, &counter.Mutation{Operations: []counter.Operation{*o}}); err != nil {
		return found, err
	}
	if o.Kind.Info().HasDelta && !whole { // the reply has the value, even after a step of 0
		return v.use(o.Group, counter.AspectValues)
	}
	return v.use(o.Group, counter.AspectShape)
}

func (v *view) use(group string, aspect counter.Aspect) (counter.Reading, error) {
	if limit := v.engine.service.OperationsMax(v.caller); len(v.draft.Groups) == limit && !v.draft.Has(group) {
		return counter.Reading{}, script.LimitError(fmt.Sprintf("a command, a transaction or a script may use at most %d keys", limit))
	}
	return v.draft.Read(group, aspect), nil
}

// apply adds an operation to the draft, if the caller may make it. whole is as in change. An expiry
// in the past deletes the key.
func (v *view) apply(o counter.Operation, whole bool) (outcome counter.Outcome, _ error) {
	// change.when has decided on these. It does not see holds, so the state machine checks the bounds again.
	bounds := o.Bounds
	bounds.Clamp = false
	o.Condition, o.Bounds, o.Expiry.Existing, o.Expiry.IfNone = counter.Condition{}, counter.Bounds{}, false, false
	found, err := v.intend(&o, whole)
	switch {
	case err != nil:
	case o.Expiry.Rule == counter.ExpireAt && o.Expiry.Ms <= v.nowMs():
		if o.Expiry = (counter.Expiry{}); !whole { // the reply has the new value
			o.Bounds = bounds
			outcome, err = v.apply(o, false)
		}
		_, refusal := v.apply(deletion(o.Group), false)
		return outcome, cmp.Or(err, refusal)
	case !whole || typeOf(&found) != "hash":
	case o.Kind == counter.Set:
		if expiresMs := expiryOf(&found); o.Expiry.Rule == counter.KeepExpiry && expiresMs != 0 {
			o.Expiry = counter.Expiry{Rule: counter.ExpireAt, Ms: expiresMs}
		}
		others := slices.DeleteFunc(fieldsOf(&found), func(field string) bool { return field == plainKey })
		_, err = v.apply(counter.Operation{Kind: counter.Delete, Group: o.Group, Keys: others}, false)
	default:
		o.Counters = make([]counter.Counter, len(found.Counters))
		for i, c := range found.Counters {
			o.Counters[i].Key = c.Key
		}
	}
	if err != nil {
		return outcome, err
	}
	o.Bounds = bounds
	outcome, refusal := v.draft.Apply(o)
	if refusal != nil {
		return outcome, refusal
	}
	if len(v.draft.Operations) > counter.BatchOperationsMax {
		err = script.LimitError(fmt.Sprintf("a command, a transaction or a script may make at most %d changes", counter.BatchOperationsMax))
	}
	return outcome, err
}
