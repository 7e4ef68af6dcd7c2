package redisapi

import (
	"errors"
	"math"

	"tally/counter"
	"tally/internal/state/arithmetic"
)

// INCR key, INCRBY key amount, HINCRBY key field amount, and their relatives
func step(kind counter.Kind, parseAmount func(string) (int64, error)) parser {
	return func(c change, a []string) (_ change, err error) {
		amount := int64(1)
		if len(a) > 1 {
			amount, err = parseAmount(a[len(a)-1])
		}
		if kind == counter.Decrease && amount == math.MinInt64 {
			err = errors.New("decrement would overflow")
		}
		if c.operations = operationOn(kind, a[0], amount); len(a) == 3 {
			c.operations[0].Counters[0].Key, c.operations[0].Inherit = a[1], true
		}
		return c, err
	}
}

// INCREX key [BYINT n] [LBOUND n] [UBOUND n] [SATURATE]
// [EX s | PX ms | EXAT s | PXAT ms | PERSIST] [ENX]
func increx(c change, a []string) (change, error) {
	o, err := parseOptions(a[1:], "BYINT", "LBOUND", "UBOUND", "SATURATE", "EX", "PX", "EXAT", "PXAT", "PERSIST", "ENX")
	switch {
	case err != nil:
	case o.enx && o.expiry.Rule < counter.ExpireAfter:
		err = errors.New("ENX needs one of EX, PX, EXAT and PXAT")
	case o.lower > o.upper:
		err = errors.New("LBOUND can't be greater than UBOUND")
	case !hasBoundForSign(&o):
		err = errors.New("BYINT is negative, so UBOUND does not limit it; nothing was changed; send a positive amount, or if negative amounts are intended, also send LBOUND")
	}
	c.operations = operationOn(counter.Increase, a[0], o.by)
	operation := &c.operations[0]
	operation.Bounds = counter.Bounds{Clamp: o.saturate}.WithMin(o.lower).WithMax(o.upper)
	operation.Expiry, operation.Expiry.IfNone = o.expiry, o.enx
	c.unmet = func(out []byte, value int64) []byte { return appendInt(appendInt(appendArray(out, 2), value), 0) }
	c.reply = func(out []byte, outcomes []counter.Outcome) []byte {
		applied, clamped := outcomes[0].Applied[plainKey]
		if !clamped {
			applied = operation.Counters[0].Value // staysInBounds may have changed it
		}
		return appendInt(replyValue(appendArray(out, 2), outcomes), applied)
	}
	return c, err
}

// hasBoundForSign applies the rule for negative amounts to the bounds that INCREX names. Its operation
// always has both, and must stay so, because TALLY.ONCE recognises a retry by the operation.
func hasBoundForSign(o *options) bool {
	if o.by >= 0 {
		return true
	}
	named := counter.Mutation{Operations: operationOn(counter.Increase, plainKey, o.by)}
	named.Operations[0].Bounds = counter.Bounds{HasMin: o.hasLower, HasMax: o.hasUpper}
	return named.Check() == nil
}

// staysInBounds is the condition of INCREX. Unlike the state machine, Redis applies both bounds in
// either direction. If the operand that remains overflows, the draft refuses it.
func staysInBounds(found counter.Reading, o *counter.Operation) bool {
	old, _ := valueOf(&found, plainKey)
	by := o.Counters[0].Value
	value, fits := arithmetic.Compute(counter.Increase, old, by)
	if !fits && by > 0 {
		value = math.MaxInt64
	} else if !fits {
		value = math.MinInt64
	}
	bounded := min(max(value, o.Bounds.Min()), o.Bounds.Max())
	if o.Counters[0].Value = bounded - old; bounded == old && by < 0 {
		o.Kind = counter.Decrease // an increase would need another permission
	}
	if !arithmetic.SetsExpiry(&o.Expiry, found.Expires[plainKey]) {
		o.Expiry = counter.Expiry{}
	}
	return o.Bounds.Clamp || fits && bounded == value
}
