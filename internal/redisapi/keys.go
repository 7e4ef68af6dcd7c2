package redisapi

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tally/counter"
)

// The commands that delete, copy and rename keys and fields.

// DEL deletes a plain key or a hash: all counters of the group.
func del(c change, a []string) (change, error) {
	for _, group := range a {
		c.operations = append(c.operations, deletion(group))
	}
	return c, nil
}

func deletion(group string) counter.Operation {
	return counter.Operation{Kind: counter.Delete, Group: group, All: true}
}

func hdel(c change, a []string) (_ change, err error) {
	// The clone frees the space of repeated fields, which a transaction would retain.
	c.operations = []counter.Operation{{Kind: counter.Delete, Group: a[0], Keys: slices.Clone(namedFields(a))}}
	if len(c.operations[0].Keys) > counter.DeleteKeysMax {
		err = fmt.Errorf("a command may delete at most %d fields", counter.DeleteKeysMax)
	}
	return c, err
}

// HGETDEL key FIELDS count field...
func hgetdel(c change, a []string) (change, error) {
	if count, _ := parseInt(a[2]); !strings.EqualFold(a[1], "FIELDS") || count != int64(len(a)-3) {
		return c, errors.New("syntax error: send FIELDS, the number of fields, and the fields")
	}
	return hdel(c, slices.Concat(a[:1], a[3:]))
}

// takenFields is the reply to HGETDEL. A repeated field is deleted already.
func takenFields(v *view, a []string, found []counter.Reading) error {
	v.out, found[0].Counters = appendArray(v.out, len(a)-3), slices.Clone(found[0].Counters)
	for _, field := range a[3:] {
		v.appendCounter(&found[0], field)
		found[0].Counters = slices.DeleteFunc(found[0].Counters, func(c counter.Counter) bool { return c.Key == field })
	}
	return nil
}

// transfer copies the fields and the expiry of a key to another, and replies as c does. c has the
// operations that come first. A missing source fails with ifMissing, unless that is nil.
func (v *view) transfer(c change, from, to string, ifMissing error) error {
	source, err := v.read(from, counter.AspectValues)
	if err != nil || len(source.Counters) == 0 || from == to {
		if v.out = c.unmet(v.out, 0); len(source.Counters) > 0 {
			return nil
		}
		return cmp.Or(err, ifMissing)
	}
	for _, field := range source.Counters {
		set := counter.Operation{Kind: counter.Set, Group: to, Counters: []counter.Counter{field}}
		if expiresMs := source.Expires[field.Key]; expiresMs != 0 {
			set.Expiry = counter.Expiry{Rule: counter.ExpireAt, Ms: expiresMs}
		}
		c.operations = append(c.operations, set)
	}
	before := len(v.draft.Operations)
	for _, field := range source.Counters {
		v.draft.Carry(counter.Name{Group: from, Key: field.Key}, counter.AspectUnshared)
	}
	if c.when == nil { // the target is replaced, which is refused like a SET if it has holds
		target, err := v.use(to, counter.AspectShape)
		if err != nil {
			v.draft.RollBack(before)
			return err
		}
		for _, field := range target.Counters {
			v.draft.Carry(counter.Name{Group: to, Key: field.Key}, counter.AspectUnheld)
		}
	}
	err = v.change(&c, nil)
	if len(v.draft.Operations) == before { // the target exists, so nothing is carried
		v.draft.RollBack(before)
	}
	return err
}

// take tells the draft which values a command such as GETDEL deletes and reports. It may end
// contributions, as any delete does, but must not report held amounts as final.
func (v *view) take(c *change) {
	if c.read == nil || len(c.operations) == 0 {
		return
	}
	o := &c.operations[0]
	expires := o.Expiry.Rule == counter.ExpireAt && o.Expiry.Ms <= v.nowMs() // that deletes the whole key
	if o.Kind != counter.Delete && !expires {
		return
	}
	for _, field := range v.draft.Read(o.Group, counter.AspectValues).Counters {
		if expires || o.All || slices.Contains(o.Keys, field.Key) {
			v.draft.Carry(counter.Name{Group: o.Group, Key: field.Key}, counter.AspectUnheld)
		}
	}
}

// toNewKey returns the beginning of a transfer whose target must not exist.
func toNewKey(first ...counter.Operation) change {
	return change{operations: first, reply: replyOne, unmet: replyZero, when: func(found counter.Reading, o *counter.Operation) bool {
		return o.Kind == counter.Delete || isMissing(found, o)
	}}
}

var errNoKey = errors.New("no such key")

func (v *view) rename(a []string) error {
	c := change{operations: []counter.Operation{deletion(a[0]), deletion(a[1])}, reply: replyDone}
	c.unmet = func(out []byte, _ int64) []byte { return replyDone(out, nil) }
	return v.transfer(c, a[0], a[1], errNoKey)
}

func (v *view) renamenx(a []string) error {
	return v.transfer(toNewKey(deletion(a[0])), a[0], a[1], errNoKey)
}

// MOVE key database
func (v *view) move(a []string) error {
	return v.copyTo(toNewKey(deletion(a[0])), []string{a[0], a[0], "DB", a[1]})
}

// COPY source target [DB database] [REPLACE]
func (v *view) copy(a []string) error { return v.copyTo(toNewKey(), a) }

func (v *view) copyTo(c change, a []string) error {
	o, err := parseOptions(a[2:], "DB", "REPLACE")
	to := a[1]
	if _, key := counter.KeyOfGroup(to); o.database >= 0 {
		to = counter.GroupOfKey(o.database, key)
	}
	if err != nil || a[0] == to {
		return cmp.Or(err, errors.New("source and destination objects are the same"))
	}
	if o.replace {
		c.operations, c.when = append(c.operations, deletion(to)), nil
	}
	return v.transfer(c, a[0], to, nil)
}
