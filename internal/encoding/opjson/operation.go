package opjson

import (
	"bytes"
	"cmp"
	"strconv"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// Change reads the body of a request that applies o alone: {"counters": {"a": 1, ...}} and options.
// If o has its counter already, the body has {"value": 5} instead. An empty body leaves o as it is.
func (d *Decoder) Change(o *counter.Operation) *counter.Error {
	if d.Len() == 0 {
		return nil
	}
	required, given := "counters", false
	if o.Counters != nil {
		required = "value"
	}
	err := d.Object(func(name []byte) (err *counter.Error) {
		if string(name) != required && o.Kind.Info().EndsHold {
			return UnknownField(name, required) // the path names the hold
		} else if string(name) != required {
			return d.option(o, name, required)
		}
		if given = true; o.Counters != nil {
			o.Counters[0].Value, err = d.Value(required)
		} else if d.PeekKind() == 'n' {
			err = MissingField(required) // no advice to leave it out: a confirm without a body keeps the whole hold
		} else {
			o.Counters, err = d.countersField(required)
		}
		return err
	})
	if err == nil && !given {
		err = MissingField(required)
	}
	return err
}

// option reads an optional field of o, such as "min" or "ttl". others lists the remaining valid
// field names, which the error for an unknown field suggests.
func (d *Decoder) option(o *counter.Operation, name []byte, others ...string) (err *counter.Error) {
	switch string(name) {
	case "min":
		var limit int64
		limit, err = d.Value("min")
		o.Bounds = o.Bounds.WithMin(limit)
	case "max":
		var limit int64
		limit, err = d.Value("max")
		o.Bounds = o.Bounds.WithMax(limit)
	case "clamp":
		o.Bounds.Clamp, err = d.Boolean("clamp")
	case "ttl", "ttlIfNone":
		if o.Expiry.Rule != counter.KeepExpiry && d.PeekKind() != 'n' {
			return counter.Errorf(counter.InvalidRequest, "\"ttl\" and \"ttlIfNone\" exclude each other; send one of them").WithParam("ttl")
		}
		o.Expiry, err = d.Expiry(string(name))
	case "hold":
		o.Hold, err = d.Text("hold")
		err = cmp.Or(err, counter.CheckHold(o.Hold))
	case "existing":
		o.Existing, err = d.Boolean("existing")
	case "exclusive":
		o.Exclusive, err = d.DistinctKeys("exclusive")
	case "keep":
		var word string
		if word, err = d.Text("keep"); err == nil {
			o.Keep, err = counter.ParseKeep(word)
		}
	default:
		err = UnknownField(name, append(others, o.Kind.Options()...)...)
	}
	return err
}

// Expiry reads "ttl" or "ttlIfNone".
func (d *Decoder) Expiry(name string) (counter.Expiry, *counter.Error) {
	if d.json.PeekKind() == '0' {
		return counter.Expiry{}, counter.Errorf(counter.InvalidRequest, `%q is a number; send a string with a unit, such as "60s"`, name).WithParam(name)
	}
	text, err := d.Text(name)
	if err != nil {
		return counter.Expiry{}, err
	}
	expiry, err := counter.ParseExpiry(text)
	if err != nil {
		return expiry, err.WithParam(name)
	}
	expiry.IfNone = name == "ttlIfNone"
	return expiry, nil
}

// countersField reads {"key": value, ...}, preserving the order. It fails as soon as there are too
// many counters, because a long list would take much more memory than the body.
func (d *Decoder) countersField(param string) ([]counter.Counter, *counter.Error) {
	list := d.counters
	if cap(list) == 0 {
		list = make([]counter.Counter, 0, 4)
	}
	err := d.Fields(param, "", func(name []byte) *counter.Error {
		if len(list) == counter.GroupCountersMax {
			return counter.Errorf(counter.TooManyCounters, "more than %d counters are named, and a group holds no more; split them over several groups", counter.GroupCountersMax)
		}
		key := string(name)
		if d.PeekKind() == 'n' { // no advice to leave it out: a confirm keeps all of a counter that it does not name
			return counter.Errorf(counter.InvalidValue, `a value is null; send a whole number such as 7, -7 or "7"`).WithParam(fieldPath([]string{param, key}))
		}
		value, err := d.Value(param, key)
		list = append(list, counter.Counter{Key: key, Value: value})
		return err
	})
	d.counters = list[len(list):]
	return list[:len(list):len(list)], err
}

// Operation reads one operation of a batch, such as
// {"op": "increase", "group": "g", "counters": {"a": 1}}.
func (d *Decoder) Operation() (o counter.Operation, err *counter.Error) {
	groupGiven, userGiven, countersNull := false, false, false
	err = d.Fields("operations", "an operation", func(name []byte) (err *counter.Error) {
		switch string(name) {
		case "op":
			o.Kind, err = d.kind()
		case "group":
			groupGiven = true
			o.Group, err = d.Text("group")
		case "counters":
			if countersNull = d.PeekKind() == 'n'; countersNull {
				return d.skipToken() // the error depends on "op", which may come later
			}
			o.Counters, err = d.countersField("counters")
		case "keys":
			o.Keys, err = d.DistinctKeys("keys")
		case "all":
			o.All, err = d.Boolean("all")
		case "user":
			userGiven = true
			o.Contributor, err = d.Text("user")
		case "modRevision":
			o.Condition, err = d.modRevision()
		case "id":
			o.ID, err = d.Text("id")
		case "tiebreak":
			o.Tiebreak, err = d.Value("tiebreak")
		case "key": // the nearest name is "keys", which only some operations take
			err = counter.Errorf(counter.InvalidRequest, `unknown field "key"; send amounts as "counters":{"likes":1}, counters to delete or withdraw as "keys":["likes"], and the ID of once as "id"`).WithParam("key")
		default:
			err = d.option(&o, name, "op", "group", "counters", "keys", "all", "user", "id", "modRevision")
		}
		return err
	})
	switch {
	case err != nil:
	case o.Kind == 0:
		err = MissingField("op")
	case countersNull:
		err = nullCounters(o.Kind)
	case !groupGiven:
		err = MissingField("group")
	case o.Kind != counter.Require && o.Condition.Checked:
		err = counter.Errorf(counter.InvalidRequest, `%s takes no "modRevision"; put an operation "require" with it first`, o.Kind).WithParam("modRevision")
	case o.Kind == counter.Require && userGiven && o.Contributor == "":
		err = counter.Errorf(counter.InvalidRequest, `"user" is empty; name a user, or leave it out to test the counters`).WithParam("user")
	}
	return o, err
}

func nullCounters(kind counter.Kind) *counter.Error {
	advice := "send an object, or leave it out if it is optional"
	if kind == counter.Confirm {
		advice = "send the amounts that were used, because a confirm without them keeps the whole hold"
	}
	return counter.Errorf(counter.InvalidRequest, `"counters" is null; %s`, advice).WithParam("counters")
}

func (d *Decoder) modRevision() (counter.Condition, *counter.Error) {
	revision, err := d.Value("modRevision")
	if err != nil || revision < 0 {
		return counter.Condition{}, counter.Errorf(counter.InvalidRequest, `"modRevision" must be the number from a read of the group, or 0 for a group without counters; send that, or leave it out`).WithParam("modRevision")
	}
	return counter.AtModRevision(uint64(revision)), nil
}

// OperationOf is Operation for a text that is one JSON value.
func (d *Decoder) OperationOf(text []byte) (counter.Operation, *counter.Error) {
	d.json.Reset(bytes.NewBuffer(text))
	return d.Operation()
}

func (d *Decoder) kind() (counter.Kind, *counter.Error) {
	word, err := d.Text("op")
	if kind, known := counter.ParseKind(word); known || err != nil {
		return kind, err
	}
	return 0, counter.Errorf(counter.InvalidRequest, "unknown operation %s; %s", hint.Shorten(word), hint.List(counter.KindWords())).WithParam("op")
}

// AppendOperation appends what Operation reads. o must have passed counter.Mutation.Check.
func AppendOperation(out []byte, o *counter.Operation) []byte {
	out = append(append(append(out, `{"op":"`...), o.Kind.String()...), `","group":`...)
	return AppendChangeFields(AppendString(out, o.Group), o)
}

// AppendChangeFields appends the fields of o except for its kind and group, and ends the object.
func AppendChangeFields(out []byte, o *counter.Operation) []byte {
	if o.Counters != nil {
		out = AppendCounters(out, o.Counters, false)
	}
	out = appendIf(len(o.Keys) > 0, out, "keys", AppendStrings, o.Keys)
	out = appendIf(o.All, out, "all", strconv.AppendBool, true)
	out = AppendStringField(out, "user", o.Contributor)
	out = AppendStringField(out, "id", o.ID)
	if o.Kind == counter.Require && o.Condition.Checked {
		out = AppendNumberField(out, "modRevision", o.Condition.ModRevision())
	}
	out = appendIf(o.Tiebreak != 0, out, "tiebreak", appendNumber, o.Tiebreak)
	out = appendIf(o.Bounds.HasMin, out, "min", appendNumber, o.Bounds.Min())
	out = appendIf(o.Bounds.HasMax, out, "max", appendNumber, o.Bounds.Max())
	out = appendIf(o.Bounds.Clamp, out, "clamp", strconv.AppendBool, true)
	if o.Expiry.IfNone {
		out = AppendStringField(out, "ttlIfNone", o.Expiry.String())
	} else {
		out = AppendStringField(out, "ttl", o.Expiry.String())
	}
	out = AppendStringField(out, "hold", o.Hold)
	out = appendIf(o.Existing, out, "existing", strconv.AppendBool, true)
	out = appendIf(len(o.Exclusive) > 0, out, "exclusive", AppendStrings, o.Exclusive)
	out = AppendStringField(out, "keep", o.Keep.String())
	return append(out, '}')
}
