package httpapi

import (
	"strconv"

	"github.com/go-json-experiment/json/jsontext"

	"tally/counter"
)

// Replies are appended to the call's buffer, field by field in the order of the
// documentation. Revisions are always JSON numbers: as log indexes they stay below
// 2^53, which JavaScript reads exactly. Values can be any int64; quoted writes
// them as decimal strings.

// appendReading appends {"group","revision","modRevision","counters","expires"}.
func appendReading(out []byte, r *counter.Reading, quoted bool) []byte {
	out = appendReadingHead(out, r)
	out = appendCounters(out, r.Counters, quoted)
	out = appendExpires(out, r.Counters, r.Expires)
	return append(out, "}\n"...)
}

// appendCounterReading appends {"group","revision","modRevision","key","value","expires"}.
func appendCounterReading(out []byte, r *counter.Reading, quoted bool) []byte {
	out = appendReadingHead(out, r)
	out = appendKeyValue(out, r.Counters[0], quoted)
	out = appendExpires(out, r.Counters, r.Expires)
	return append(out, "}\n"...)
}

func appendReadingHead(out []byte, r *counter.Reading) []byte {
	out = append(out, `{"group":`...)
	out = appendString(out, r.Group)
	out = append(out, `,"revision":`...)
	out = strconv.AppendUint(out, r.Revision, 10)
	out = append(out, `,"modRevision":`...)
	return strconv.AppendUint(out, r.ModRevision, 10)
}

// appendChange appends {"group","revision"} and the fields of appendOutcome. If the request names
// one key, "key" and "value" precede the outcome's fields.
func appendChange(out []byte, r *counter.Result, o *counter.Operation, namesKey, quoted bool) []byte {
	outcome := &r.Outcomes[0]
	out = append(out, `{"group":`...)
	out = appendString(out, outcome.Group)
	out = append(out, `,"revision":`...)
	out = strconv.AppendUint(out, r.Revision, 10)
	if namesKey && len(outcome.Counters) == 1 {
		out = appendKeyValue(out, outcome.Counters[0], quoted)
	}
	out = appendOutcome(out, o, outcome, quoted)
	return append(out, "}\n"...)
}

// appendBatch appends {"revision","results"}.
func appendBatch(out []byte, r *counter.Result, operations []counter.Operation, quoted bool) []byte {
	out = append(out, `{"revision":`...)
	out = strconv.AppendUint(out, r.Revision, 10)
	out = append(out, `,"results":[`...)
	for i := range r.Outcomes {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, `{"group":`...)
		out = appendString(out, r.Outcomes[i].Group)
		out = appendOutcome(out, &operations[i], &r.Outcomes[i], quoted)
		out = append(out, '}')
	}
	return append(out, "]}\n"...)
}

// appendOutcome appends the result of one operation. A change has "counters", also "applied" if it
// was clamped, and "expires" if a counter expires. A deletion has "deleted" with the keys, or
// "deletedCount" if it deleted all counters. Confirming or releasing a hold yields "endedHolds".
func appendOutcome(out []byte, o *counter.Operation, outcome *counter.Outcome, quoted bool) []byte {
	switch {
	case o.Kind.Info().EndsHold:
		return strconv.AppendInt(append(out, `,"endedHolds":`...), int64(outcome.EndedHolds), 10)
	case outcome.Counters != nil:
		out = appendCounters(out, outcome.Counters, quoted)
		out = appendApplied(out, outcome, quoted)
		return appendExpires(out, outcome.Counters, outcome.Expires)
	case outcome.Deleted == nil:
		return strconv.AppendInt(append(out, `,"deletedCount":`...), int64(outcome.DeletedCount), 10)
	}
	out = append(out, `,"deleted":[`...)
	for i, key := range outcome.Deleted {
		if i > 0 {
			out = append(out, ',')
		}
		out = appendString(out, key)
	}
	return append(out, ']')
}

func appendCounters(out []byte, list []counter.Counter, quoted bool) []byte {
	out = append(out, `,"counters":{`...)
	for i, one := range list {
		if i > 0 {
			out = append(out, ',')
		}
		out = appendString(out, one.Key)
		out = append(out, ':')
		out = appendValue(out, one.Value, quoted)
	}
	return append(out, '}')
}

// appendApplied appends "applied", or nothing if the change was not clamped.
func appendApplied(out []byte, outcome *counter.Outcome, quoted bool) []byte {
	if outcome.Applied == nil {
		return out
	}
	out = append(out, `,"applied":{`...)
	for i, one := range outcome.Counters {
		if i > 0 {
			out = append(out, ',')
		}
		out = appendString(out, one.Key)
		out = append(out, ':')
		out = appendValue(out, outcome.Applied[one.Key], quoted)
	}
	return append(out, '}')
}

// appendExpires appends "expires" with the times of the counters that expire, or nothing.
func appendExpires(out []byte, list []counter.Counter, expires map[string]int64) []byte {
	if len(expires) == 0 {
		return out
	}
	separator := `,"expires":{`
	for _, one := range list {
		if expiresMs := expires[one.Key]; expiresMs != 0 {
			out = append(out, separator...)
			out = appendString(out, one.Key)
			out = append(out, ':')
			out = appendString(out, counter.TimeText(expiresMs))
			separator = ","
		}
	}
	return append(out, '}')
}

func appendKeyValue(out []byte, one counter.Counter, quoted bool) []byte {
	out = append(out, `,"key":`...)
	out = appendString(out, one.Key)
	out = append(out, `,"value":`...)
	return appendValue(out, one.Value, quoted)
}

func appendValue(out []byte, value int64, quoted bool) []byte {
	if !quoted {
		return strconv.AppendInt(out, value, 10)
	}
	out = append(out, '"')
	out = strconv.AppendInt(out, value, 10)
	return append(out, '"')
}

// appendString appends a JSON string. Invalid UTF-8, which only error texts can
// contain, becomes U+FFFD.
func appendString(out []byte, text string) []byte {
	out, _ = jsontext.AppendQuote(out, text) // the error only reports the invalid UTF-8
	return out
}

// appendStringField appends ,"name":"text", or nothing if text is empty.
func appendStringField(out []byte, name, text string) []byte {
	if text == "" {
		return out
	}
	out = append(out, `,"`...)
	out = append(out, name...)
	out = append(out, `":`...)
	return appendString(out, text)
}
