package redisapi

import (
	"cmp"
	"errors"
	"slices"

	"tally/counter"
)

// SET key value [NX | XX] [GET] [KEEPTTL | EX s | PX ms | EXAT s | PXAT ms]
func set(c change, a []string) (change, error) {
	if len(a) == 2 {
		return mset(c, a)
	}
	o, err := parseOptions(a[2:], "NX", "XX", "GET", "KEEPTTL", "EX", "PX", "EXAT", "PXAT", "PERSIST")
	c, invalid := mset(c, a[:2])
	if o.keepTTL || o.expiry.Rule != counter.KeepExpiry {
		c.operations[0].Expiry = o.expiry
	}
	if o.keepTTL || o.expiry.Rule == counter.ExpireAt {
		c.plain = roughly
	}
	switch {
	case o.nx && o.xx:
		err = errors.New("syntax error: NX and XX exclude each other")
	case o.nx:
		c.when, c.operations[0].Condition.Checked = isMissing, true
	case o.xx:
		c.when, c.plain = isPresent, never
	}
	if o.get {
		c.read, c.plain = getPlain, never
	}
	return c, cmp.Or(err, invalid)
}

// SETEX key time value
func setex(unit string) parser {
	return func(c change, a []string) (change, error) { return set(c, []string{a[0], a[2], unit, a[1]}) }
}

// MSET key value...
func mset(c change, a []string) (_ change, err error) {
	c.operations, c.whole = make([]counter.Operation, len(a)/2), true
	for i := range c.operations {
		o := &c.operations[i]
		o.Kind, o.Group, o.Counters, o.Expiry.Rule = counter.Set, a[2*i], []counter.Counter{{Key: plainKey}}, counter.ExpireNever
		if o.Counters[0].Value, err = parseInt(a[2*i+1]); err != nil {
			return c, errValue
		}
	}
	return c, nil
}

// HSET key field value...
func hset(c change, a []string) (change, error) {
	if len(a)%2 == 0 {
		return c, errArguments("HSET")
	}
	o := counter.Operation{Kind: counter.Set, Group: a[0], Inherit: true}
	for i := 1; i < len(a); i += 2 {
		value, err := parseInt(a[i+1])
		if err != nil {
			return c, errValue
		}
		// If a field is repeated, its last value wins.
		o.Counters = slices.DeleteFunc(o.Counters, func(c counter.Counter) bool { return c.Key == a[i] })
		o.Counters = append(o.Counters, counter.Counter{Key: a[i], Value: value})
		if len(o.Counters) > counter.GroupCountersMax { // checked early, because this loop is quadratic
			return c, &counter.Error{Code: counter.TooManyCounters}
		}
	}
	c.operations = []counter.Operation{o}
	return c, nil
}
