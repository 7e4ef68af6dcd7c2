package redisapi

import (
	"cmp"
	"errors"
	"math"

	"tally/counter"
)

// EXPIRE key time [NX | XX | GT | LT]
func expire(unit timeUnit) parser {
	return func(c change, a []string) (change, error) {
		o, err := parseOptions(a[2:], "NX", "XX", "GT", "LT")
		expiry, invalid := unit.parse(a[1])
		c = c.expiring(a[0], expiry)
		switch nx, xx, gt, lt := o.nx, o.xx, o.gt, o.lt; {
		case nx && (xx || gt || lt), gt && lt:
			err = errors.New("NX and XX, GT or LT, or GT and LT options at the same time are not compatible")
		case len(a) > 2:
			c.operations[0].Expiry.IfNone = nx
			c.plain, c.when = never, func(found counter.Reading, o *counter.Operation) bool {
				oldMs, has := cmp.Or(expiryOf(&found), math.MaxInt64), hasExpiry(found, o)
				return isPresent(found, o) && !(nx && has || xx && !has || gt && o.Expiry.Ms <= oldMs || lt && o.Expiry.Ms >= oldMs)
			}
		case expiry.Ms <= 0:
			c, _ = del(change{plain: min(c.plain, roughly), reply: replyDeleted}, a[:1])
		default:
			c.unmet = replyNotExpired
		}
		return c, cmp.Or(err, invalid)
	}
}

// expiring completes a change that sets the expiry of an existing key.
func (c change) expiring(group string, expiry counter.Expiry) change {
	c.operations, c.whole = operationOn(counter.Increase, group, 0), true
	c.operations[0].Expiry = counter.Expiry{Rule: expiry.Rule, Ms: expiry.Ms, Existing: true}
	if c.when = isPresent; expiry.Rule == counter.ExpireNever {
		c.when = hasExpiry
	}
	c.expected, c.reply, c.unmet = counter.CounterNotFound, replyOne, replyZero
	return c
}

// replyNotExpired is the reply to an EXPIRE that found no plain key, but the given number of fields.
// A hash gets an error, because few programs would notice a reply of 0.
func replyNotExpired(out []byte, fields int64) []byte {
	if fields > 0 {
		return appendError(out, "WRONGTYPE", "users under rules cannot set the expiry of a hash; use a token with role service")
	}
	return appendInt(out, 0)
}

func persist(c change, a []string) (change, error) {
	return c.expiring(a[0], counter.Expiry{Rule: counter.ExpireNever}), nil
}

// GETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST]
func getex(c change, a []string) (change, error) {
	o, err := parseOptions(a[1:], "EX", "PX", "EXAT", "PXAT", "PERSIST")
	if len(a) > 1 {
		c = c.expiring(a[0], o.expiry)
	}
	return c, err
}
