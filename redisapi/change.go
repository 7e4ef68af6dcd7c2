package redisapi

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"tally/counter"
)

// plainKey names the counter that stores a plain (non-hash) Redis key. The Redis key itself is the
// group ID.
const plainKey = "value"

// change is a command that changes counters.
type change struct {
	operations []counter.Operation
	// reply appends the reply to a change that was made, given one outcome for each operation.
	reply func(out []byte, outcomes []counter.Outcome) []byte
	// expected is the code of a refusal that is not an error in Redis, such as SET NX of an
	// existing key. refused appends the reply for that case. If refused is nil, the reply is null.
	expected counter.Code
	refused  func(out []byte, refusal *counter.Error) []byte
}

// bytes estimates the memory of c.
func (c *change) bytes() int64 {
	const operationBytes, keyBytes = 256, 32 // without the names
	total := 0
	for i := range c.operations {
		o := &c.operations[i]
		total += operationBytes + len(o.Group)
		for _, key := range o.Keys {
			total += keyBytes + len(key)
		}
		for _, named := range o.Counters {
			total += keyBytes + len(named.Key)
		}
	}
	return int64(total)
}

// changes is a list of commands that are proposed as one mutation.
type changes struct {
	list []change
	size int // number of operations
}

func (c *changes) add(one change) {
	c.list = append(c.list, one)
	c.size += len(one.operations)
}

// operations returns a new list of all operations, which the backend may keep.
func (c *changes) operations() []counter.Operation {
	all := make([]counter.Operation, 0, c.size)
	for i := range c.list {
		all = append(all, c.list[i].operations...)
	}
	return all
}

// step returns an increase of one counter.
func step(group, key, amount string) (change, error) {
	value, err := parseInt(amount)
	if err != nil {
		return change{}, err
	}
	o := counter.Operation{Kind: counter.Increase, Group: group, Counters: []counter.Counter{{Key: key, Value: value}}}
	return change{operations: []counter.Operation{o}, reply: replyValue}, nil
}

func hincrby(a []string) (change, error) { return step(a[0], a[1], a[2]) }
func incr(a []string) (change, error)    { return step(a[0], plainKey, "1") }
func incrby(a []string) (change, error)  { return step(a[0], plainKey, a[1]) }
func decr(a []string) (change, error)    { return decrby([]string{a[0], "1"}) }

func decrby(a []string) (change, error) {
	c, err := step(a[0], plainKey, a[1])
	if err == nil {
		c.operations[0].Kind = counter.Decrease
	}
	return c, err
}

// INCREX key [BYINT n] [LBOUND n] [UBOUND n] [SATURATE]
// [EX s | PX ms | EXAT s | PXAT ms | PERSIST] [ENX]
func increx(a []string) (change, error) {
	o := counter.Operation{Kind: counter.Increase, Group: a[0], Counters: []counter.Counter{{Key: plainKey, Value: 1}},
		Bounds: counter.Bounds{Min: math.MinInt64, HasMin: true, Max: math.MaxInt64, HasMax: true}}
	numbers := map[string]*int64{"BYINT": &o.Counters[0].Value, "LBOUND": &o.Bounds.Min, "UBOUND": &o.Bounds.Max}
	for options := a[1:]; len(options) > 0; {
		var err error
		name := strings.ToUpper(options[0])
		switch {
		case name == "SATURATE":
			o.Bounds.Clamp = true
			options = options[1:]
		case name == "ENX":
			o.Expiry.IfNone = true
			options = options[1:]
		case numbers[name] != nil && len(options) > 1:
			*numbers[name], err = parseInt(options[1])
			options = options[2:]
		default:
			options, err = parseExpiry(&o.Expiry, options)
		}
		if err != nil {
			return change{}, err
		}
	}
	if o.Expiry.IfNone && o.Expiry.Rule < counter.ExpireAfter {
		return change{}, errors.New("ENX needs one of EX, PX, EXAT and PXAT")
	}
	replyBoth := func(out []byte, value, applied int64) []byte {
		return appendInt(appendInt(appendArray(out, 2), value), applied)
	}
	return change{
		operations: []counter.Operation{o},
		reply: func(out []byte, outcomes []counter.Outcome) []byte {
			applied := o.Counters[0].Value
			if o.Bounds.Clamp {
				applied = outcomes[0].Applied[plainKey]
			}
			return replyBoth(out, outcomes[0].Counters[0].Value, applied)
		},
		expected: counter.OutOfBounds,
		refused:  func(out []byte, refusal *counter.Error) []byte { return replyBoth(out, refusal.Value, 0) },
	}, nil
}

// SET key value [NX] [KEEPTTL | EX s | PX ms | EXAT s | PXAT ms]
func set(a []string) (change, error) {
	value, err := parseInt(a[1])
	if err != nil {
		return change{}, err
	}
	o := counter.Operation{Kind: counter.Set, Group: a[0], Counters: []counter.Counter{{Key: plainKey, Value: value}}}
	keep := false
	for options := a[2:]; len(options) > 0; {
		switch strings.ToUpper(options[0]) {
		case "NX":
			o.Condition.Checked = true
			options = options[1:]
		case "KEEPTTL":
			keep = true
			options = options[1:]
		default:
			if options, err = parseExpiry(&o.Expiry, options); err != nil {
				return change{}, err
			}
		}
	}
	switch hasExpiry := o.Expiry != (counter.Expiry{}); {
	case keep && hasExpiry:
		return change{}, errTwoExpiries
	case !keep && !hasExpiry:
		o.Expiry.Rule = counter.ExpireNever
	}
	return change{
		operations: []counter.Operation{o},
		reply:      func(out []byte, _ []counter.Outcome) []byte { return appendStatus(out, "OK") },
		expected:   counter.RevisionMismatch, // with NX
	}, nil
}

func hset(a []string) (change, error) {
	fields := a[1:]
	if len(fields)%2 != 0 {
		return change{}, errors.New("HSET needs a value for each field")
	}
	o := counter.Operation{Kind: counter.Set, Group: a[0]}
	for i := 0; i < len(fields); i += 2 {
		value, err := parseInt(fields[i+1])
		if err != nil {
			return change{}, err
		}
		// If a field is repeated, its last value wins.
		o.Counters = slices.DeleteFunc(o.Counters, func(c counter.Counter) bool { return c.Key == fields[i] })
		o.Counters = append(o.Counters, counter.Counter{Key: fields[i], Value: value})
		if len(o.Counters) > counter.GroupCountersMax { // checked early, because this loop is quadratic
			return change{}, counter.Errorf(counter.TooManyCounters, "too many fields are named; a group holds at most %d", counter.GroupCountersMax)
		}
	}
	return change{
		operations: []counter.Operation{o},
		reply:      func(out []byte, outcomes []counter.Outcome) []byte { return appendInt(out, int64(outcomes[0].Created)) },
	}, nil
}

func hdel(a []string) (change, error) {
	// The clone frees the space of repeated fields, which a transaction would retain.
	keys := slices.Clone(slices.Compact(slices.Sorted(slices.Values(a[1:]))))
	o := counter.Operation{Kind: counter.Delete, Group: a[0], Keys: keys}
	return change{operations: []counter.Operation{o}, reply: replyDeleted}, nil
}

// DEL deletes a plain key or a hash: all counters of the group.
func del(a []string) (change, error) {
	c := change{reply: replyDeleted}
	for _, group := range a {
		c.operations = append(c.operations, counter.Operation{Kind: counter.Delete, Group: group, All: true})
	}
	return c, nil
}

func expire(a []string) (change, error)  { return expireIn(a, time.Second) }
func pexpire(a []string) (change, error) { return expireIn(a, time.Millisecond) }

func expireIn(a []string, unit time.Duration) (change, error) {
	count, err := parseInt(a[1])
	if err != nil {
		return change{}, err
	}
	if count <= 0 {
		return del(a[:1])
	}
	return changeExpiry(a[0], counter.Expiry{Rule: counter.ExpireAfter, Ms: milliseconds(count, unit)})
}

func persist(a []string) (change, error) {
	return changeExpiry(a[0], counter.Expiry{Rule: counter.ExpireNever})
}

// changeExpiry returns a change that sets the expiry of an existing key.
func changeExpiry(group string, expiry counter.Expiry) (change, error) {
	expiry.Existing = true
	o := counter.Operation{Kind: counter.Increase, Group: group, Counters: []counter.Counter{{Key: plainKey}}, Expiry: expiry}
	return change{
		operations: []counter.Operation{o},
		reply:      func(out []byte, _ []counter.Outcome) []byte { return appendInt(out, 1) },
		expected:   counter.CounterNotFound,
		refused: func(out []byte, refusal *counter.Error) []byte {
			// Hashes cannot expire. Reply with an error, because few programs would notice a reply
			// of 0.
			if isHash := refusal.Value > 0; isHash && expiry.Rule != counter.ExpireNever {
				return appendError(out, "WRONGTYPE", "only plain keys can expire; use one for each counter")
			}
			return appendInt(out, 0)
		},
	}, nil
}

var errTwoExpiries = errors.New("the options name more than one expiry")

// parseExpiry reads EX, PX, EXAT, PXAT or PERSIST, and returns the options after it.
func parseExpiry(expiry *counter.Expiry, options []string) ([]string, error) {
	name := strings.ToUpper(options[0])
	switch {
	case !slices.Contains([]string{"EX", "PX", "EXAT", "PXAT", "PERSIST"}, name):
		return nil, errors.New("the option " + quote(options[0]) + " is not supported")
	case expiry.Rule != counter.KeepExpiry:
		return nil, errTwoExpiries
	case name == "PERSIST":
		expiry.Rule = counter.ExpireNever
		return options[1:], nil
	case len(options) < 2:
		return nil, errors.New(name + " needs a number")
	}
	rule, unit := counter.ExpireAfter, time.Second
	if strings.HasSuffix(name, "AT") {
		rule = counter.ExpireAt
	}
	if strings.HasPrefix(name, "PX") {
		unit = time.Millisecond
	}
	count, err := parseInt(options[1])
	expiry.Rule, expiry.Ms = rule, milliseconds(count, unit)
	return options[2:], err
}

// milliseconds converts count units to milliseconds. If the result is too large, it returns
// math.MaxInt64, which no expiry accepts.
func milliseconds(count int64, unit time.Duration) int64 {
	factor := unit.Milliseconds()
	if count > math.MaxInt64/factor {
		return math.MaxInt64
	}
	return max(0, count) * factor
}

// replyValue replies with the new value of a counter.
func replyValue(out []byte, outcomes []counter.Outcome) []byte {
	return appendInt(out, outcomes[0].Counters[0].Value)
}

// replyDeleted replies with the number of groups or counters that were deleted.
func replyDeleted(out []byte, outcomes []counter.Outcome) []byte {
	deleted := 0
	for i := range outcomes {
		deleted += len(outcomes[i].Deleted) + min(1, outcomes[i].DeletedCount)
	}
	return appendInt(out, int64(deleted))
}

func parseInt(text string) (int64, error) {
	value, err := counter.ParseValue(text)
	if err != nil {
		return 0, errors.New("value is not an integer or out of range")
	}
	return value, nil
}

// quote truncates and quotes client input for an error message.
func quote(text string) string {
	const shown = 64
	if len(text) > shown {
		text = text[:shown] + "..."
	}
	return strconv.QuoteToASCII(text)
}
