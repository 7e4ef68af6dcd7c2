package redisapi

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"tally/counter"
)

// The commands that change nothing. Each gets the groups of its keys.

func plainField([]string) []string { return []string{plainKey} }

// namedFields returns the arguments after the key, each once.
func namedFields(a []string) []string {
	if len(a) == 2 {
		return a[1:]
	}
	return slices.Compact(slices.Sorted(slices.Values(a[1:])))
}

func fieldsOf(found *counter.Reading) []string {
	fields := make([]string, len(found.Counters))
	for i, c := range found.Counters {
		fields[i] = c.Key
	}
	return fields
}

func valueOf(found *counter.Reading, field string) (value int64, exists bool) {
	for _, c := range found.Counters {
		if c.Key == field {
			return c.Value, true
		}
	}
	return 0, false
}

func typeOf(found *counter.Reading) string {
	switch {
	case len(found.Counters) == 0:
		return "none"
	case len(found.Counters) == 1 && found.Counters[0].Key == plainKey:
		return "string"
	}
	return "hash"
}

// expiryOf returns when a key expires, 0 for never. Over HTTP, each counter can get an expiry of
// its own. Then it is that of the counter "value", or else of the last one.
func expiryOf(found *counter.Reading) (expiresMs int64) {
	if _, exists := valueOf(found, plainKey); exists || len(found.Expires) < len(found.Counters) {
		return found.Expires[plainKey]
	}
	for _, ms := range found.Expires {
		expiresMs = max(expiresMs, ms)
	}
	return expiresMs
}

// appendCounter appends the value of a counter, or null if it does not exist.
func (v *view) appendCounter(found *counter.Reading, field string) {
	if value, exists := valueOf(found, field); exists {
		v.out = appendValue(v.out, value)
	} else {
		v.out = v.protocol.appendNull(v.out)
	}
}

// fieldOf returns the field that a command such as HGET names, or that of a plain key for GET.
func fieldOf(a []string) string {
	if len(a) == 1 {
		return plainKey
	}
	return a[1]
}

func get(v *view, a []string, found []counter.Reading) error {
	v.appendCounter(&found[0], fieldOf(a))
	return nil
}

func mget(v *view, _ []string, found []counter.Reading) error {
	v.out = appendArray(v.out, len(found))
	for i := range found {
		v.appendCounter(&found[i], plainKey)
	}
	return nil
}

// getPlain is get for a command that would destroy a hash.
func getPlain(v *view, a []string, found []counter.Reading) error {
	if typeOf(&found[0]) == "hash" {
		return &replyError{"WRONGTYPE", "", "Operation against a key holding the wrong kind of value"}
	}
	return get(v, a[:1], found)
}

func strlen(v *view, a []string, found []counter.Reading) error {
	length := 0
	if value, exists := valueOf(&found[0], fieldOf(a)); exists {
		length = len(strconv.FormatInt(value, 10))
	}
	v.out = appendInt(v.out, int64(length))
	return nil
}

func hmget(v *view, a []string, found []counter.Reading) error {
	v.out = appendArray(v.out, len(a)-1)
	for _, field := range a[1:] {
		v.appendCounter(&found[0], field)
	}
	return nil
}

func hexists(v *view, a []string, found []counter.Reading) error {
	_, exists := valueOf(&found[0], a[1])
	v.out = appendBool(v.out, exists)
	return nil
}

// appendFields appends the names of fields, their values, or both.
func appendFields(out []byte, fields []counter.Counter, names, values bool) []byte {
	for _, c := range fields {
		if names {
			out = appendText(out, c.Key)
		}
		if values {
			out = appendValue(out, c.Value)
		}
	}
	return out
}

// HGETALL, HKEYS and HVALS
func allFields(names, values bool) func(*view, []string, []counter.Reading) error {
	return func(v *view, _ []string, found []counter.Reading) error {
		begin := appendArray
		if names && values {
			begin = v.protocol.appendMap
		}
		v.out = appendFields(begin(v.out, len(found[0].Counters)), found[0].Counters, names, values)
		return nil
	}
}

func hlen(v *view, _ []string, found []counter.Reading) error {
	v.out = appendInt(v.out, int64(len(found[0].Counters)))
	return nil
}

// HSCAN key cursor [MATCH pattern] [COUNT n] [NOVALUES]
//
// hscan replies with all fields at once, as Redis does for small hashes.
func hscan(v *view, a []string, found []counter.Reading) error {
	_, s, err := parseScan(a[1:], "NOVALUES")
	fields := slices.DeleteFunc(slices.Clone(found[0].Counters), func(c counter.Counter) bool {
		if err != nil {
			return true
		}
		matches, work := measureGlob(s.pattern, c.Key)
		if v.running != nil { // after each field, so that a costly pattern soon stops being a light run
			v.running.Matched(work)
		}
		return !matches
	})
	length := len(fields)
	if !s.noValues {
		length *= 2
	}
	v.out = appendFields(appendArray(appendText(appendArray(v.out, 2), "0"), length), fields, true, !s.noValues)
	return err
}

// randomFieldsMax limits the reply to HRANDFIELD with a negative count, which repeats fields.
const randomFieldsMax = 1000

// HRANDFIELD key [count [WITHVALUES]]
func hrandfield(v *view, a []string, found []counter.Reading) error {
	all, withValues := found[0].Counters, len(a) == 3 && strings.EqualFold(a[2], "WITHVALUES")
	count, err := parseInt(append(a[:len(a):len(a)], "1")[1])
	switch {
	case err != nil || count < -randomFieldsMax || len(a) > 2 && !withValues:
		return fmt.Errorf("syntax error: HRANDFIELD takes a key, a count of at least %d, and WITHVALUES", -randomFieldsMax)
	case len(a) == 1 && len(all) == 0:
		v.out = v.protocol.appendNull(v.out)
		return nil
	}
	chosen := rand.Perm(len(all))[:min(max(count, 0), int64(len(all)))]
	for ; count < 0 && len(all) > 0; count++ {
		chosen = append(chosen, rand.IntN(len(all)))
	}
	if withValues && v.protocol != 3 {
		v.out = appendArray(v.out, 2*len(chosen))
	} else if len(a) > 1 {
		v.out = appendArray(v.out, len(chosen))
	}
	for _, i := range chosen {
		if withValues && v.protocol == 3 {
			v.out = appendArray(v.out, 2)
		}
		v.out = appendFields(v.out, all[i:i+1], true, withValues)
	}
	return nil
}

func exists(v *view, _ []string, found []counter.Reading) error {
	existing := 0
	for i := range found {
		existing += min(1, len(found[i].Counters))
	}
	v.out = appendInt(v.out, int64(existing))
	return nil
}

func keyType(v *view, _ []string, found []counter.Reading) error {
	v.out = appendStatus(v.out, typeOf(&found[0]))
	return nil
}

// timeToLive replies with the time until a key expires, or at which it does. That is -1 if it never
// does, and -2 if the key does not exist.
func timeToLive(unit timeUnit) func(*view, []string, []counter.Reading) error {
	return func(v *view, _ []string, found []counter.Reading) error {
		switch ms := expiryOf(&found[0]); {
		case len(found[0].Counters) == 0:
			v.out = appendInt(v.out, -2)
		case ms == 0:
			v.out = appendInt(v.out, -1)
		default:
			if !unit.isAbsolute() {
				ms = max(0, ms-v.nowMs())
			}
			v.out = appendInt(v.out, (ms+unit.milliseconds()/2)/unit.milliseconds())
		}
		return nil
	}
}

// ping is also ECHO.
func ping(v *view, a []string, _ []counter.Reading) error {
	switch len(a) {
	case 0:
		v.out = appendStatus(v.out, "PONG")
	case 1:
		v.out = appendText(v.out, a[0])
	default:
		return errArguments("PING")
	}
	return nil
}

func clusterTime(v *view, _ []string, _ []counter.Reading) error {
	ms := v.nowMs()
	v.out = appendValue(appendValue(appendArray(v.out, 2), ms/1000), ms%1000*1000)
	return nil
}

func replyOK(v *view, _ []string, _ []counter.Reading) error {
	v.out = appendStatus(v.out, "OK")
	return nil
}
