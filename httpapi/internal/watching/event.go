package watching

import (
	"tally/counter"
	"tally/internal/encoding/opjson"
	"tally/internal/events/watch"
)

// AppendEvents appends events, separated by commas.
func AppendEvents(out []byte, events []counter.Event, quoted bool) []byte {
	for i := range events {
		if i > 0 {
			out = append(out, ',')
		}
		out = appendEvent(out, &events[i], quoted)
	}
	return out
}

// appendEvent appends {"revision","type","group","key","value","previous","delta","amount","hold",
// "contributor","contribution","expired","user","timeMs"}. A delete has no value. Only sets and deletes
// have a previous value, only increases and decreases a delta, and only confirms an amount. Changes by
// anonymous callers have no user. A once has "id" in place of "key" and "value".
func appendEvent(out []byte, e *counter.Event, quoted bool) []byte {
	out = opjson.AppendRevision(out, e.Revision)
	out = append(out, `,"type":"`...)
	out = append(out, e.Kind.String()...)
	out = opjson.AppendString(append(out, `","group":`...), e.Group)
	out = opjson.AppendStringField(out, "id", e.ID)
	out = opjson.AppendStringField(out, "key", e.Key)
	if !e.Kind.Info().TakesKeys && e.Kind != counter.Once {
		out = opjson.AppendValue(append(out, `,"value":`...), e.Value, quoted)
	}
	if e.HasPrevious {
		out = opjson.AppendValue(append(out, `,"previous":`...), e.Previous, quoted)
	}
	if e.Kind.Info().HasDelta {
		out = opjson.AppendValue(append(out, `,"delta":`...), e.Delta, quoted)
	}
	if e.Kind == counter.Confirm {
		out = opjson.AppendValue(append(out, `,"amount":`...), e.Amount, quoted)
	}
	out = opjson.AppendStringField(out, "hold", e.Hold)
	out = opjson.AppendStringField(out, "contributor", e.Contributor)
	if e.HasContribution {
		out = opjson.AppendValue(append(out, `,"contribution":`...), e.Contribution, quoted)
	}
	if e.Expired {
		out = append(out, `,"expired":true`...)
	}
	out = opjson.AppendStringField(out, "user", e.User)
	out = opjson.AppendNumberField(out, "timeMs", e.TimeMs)
	return append(out, '}')
}

// appendReset appends {"type":"reset","group","revision","counters"}.
func appendReset(out []byte, r *counter.Reading, quoted bool) []byte {
	out = opjson.AppendString(append(out, `{"type":"reset","group":`...), r.Group)
	out = opjson.AppendNumberField(out, "revision", r.Revision)
	out = opjson.AppendCounters(out, r.Counters, quoted)
	return append(out, '}')
}

func appendChanges(out []byte, changes []watch.Change, quoted bool) []byte {
	for i := range changes {
		if i > 0 {
			out = append(out, ',')
		}
		switch change := &changes[i]; {
		case change.Reset != nil:
			out = appendReset(out, change.Reset, quoted)
		case quoted:
			out = AppendEvents(out, change.Events(), quoted)
		default:
			out = append(out, change.Encoded()...)
		}
	}
	return out
}
