package opjson

import (
	"strconv"

	"tally/counter"
)

// AppendReading appends {"group","revision","modRevision","counters","expires"}, and
// "contributions" unless they are nil. If the request names one key, "key" and "value" replace
// "counters".
func AppendReading(out []byte, r *counter.Reading, namesKey, quoted bool) []byte {
	out = AppendNumberField(AppendHead(out, r.Group, r.Revision), "modRevision", r.ModRevision)
	if namesKey {
		out = AppendKeyValue(out, r.Counters[0], quoted)
	} else {
		out = AppendCounters(out, r.Counters, quoted)
	}
	out = AppendExpires(out, r.Counters, r.Expires)
	if r.Contributions != nil {
		out = appendContributions(out, "contributions", r.Contributions, quoted)
	}
	return append(out, "}\n"...)
}

// AppendHead appends {"group","revision" without the closing brace.
func AppendHead(out []byte, group string, revision uint64) []byte {
	return AppendNumberField(AppendString(append(out, `{"group":`...), group), "revision", revision)
}

// AppendChange appends {"group","revision"} and the fields of appendOutcome. If the request names
// one key, "key" and "value" precede the outcome's fields.
func AppendChange(out []byte, r *counter.Result, o *counter.Operation, namesKey, quoted bool) []byte {
	outcome := &r.Outcomes[0]
	out = AppendHead(out, outcome.Group, r.Revision)
	if namesKey && len(outcome.Counters) == 1 {
		out = AppendKeyValue(out, outcome.Counters[0], quoted)
	}
	out = appendOutcome(out, o, outcome, quoted)
	return append(out, "}\n"...)
}

// AppendRevision appends {"revision" without the closing brace.
func AppendRevision(out []byte, revision uint64) []byte {
	return strconv.AppendUint(append(out, `{"revision":`...), revision, 10)
}

// AppendBatch appends {"revision","results"}.
func AppendBatch(out []byte, r *counter.Result, operations []counter.Operation, quoted bool) []byte {
	out = append(AppendRevision(out, r.Revision), `,"results":[`...)
	for i := range r.Outcomes {
		out = AppendString(append(Comma(out), `{"group":`...), r.Outcomes[i].Group)
		out = append(appendOutcome(out, &operations[i], &r.Outcomes[i], quoted), '}')
	}
	return append(out, "]}\n"...)
}

// appendOutcome appends the result of one operation. A change has "counters", also "applied" if it
// was clamped, and "expires" if a counter expires. A deletion has "deleted" with the keys, or
// "deletedCount" if it deleted all counters. Confirming or releasing a hold yields "endedHolds".
// An operation on contributions has "user" and "contributions". With keep, "changed" comes first.
// Once has its "id", and require has "met".
func appendOutcome(out []byte, o *counter.Operation, outcome *counter.Outcome, quoted bool) []byte {
	out = appendIf(o.Keep != 0, out, "changed", strconv.AppendBool, outcome.Changed)
	switch {
	case o.Kind == counter.Once:
		return AppendStringField(out, "id", o.ID)
	case o.Kind == counter.Require:
		return append(out, `,"met":true`...)
	case o.Kind.Info().EndsHold:
		return AppendNumberField(out, "endedHolds", outcome.EndedHolds)
	case o.Kind.Info().Contributes:
		return appendContributions(AppendStringField(out, "user", o.Contributor), "contributions", outcome.Contributions, quoted)
	case outcome.Counters != nil:
		out = AppendCounters(out, outcome.Counters, quoted)
		if outcome.Applied != nil {
			out = appendValues(append(out, `,"applied":{`...), outcome.Counters, outcome.Applied, quoted)
		}
		return AppendExpires(out, outcome.Counters, outcome.Expires)
	case outcome.Deleted == nil:
		return AppendNumberField(out, "deletedCount", outcome.DeletedCount)
	}
	return AppendStrings(append(out, `,"deleted":`...), outcome.Deleted)
}

// AppendCounters appends "counters".
func AppendCounters(out []byte, list []counter.Counter, quoted bool) []byte {
	return appendValues(append(Comma(out), `"counters":{`...), list, nil, quoted)
}

// appendValues appends the keys of list with their values, or with those in others if that is not
// nil, and ends the object.
func appendValues(out []byte, list []counter.Counter, others map[string]int64, quoted bool) []byte {
	for _, one := range list {
		if others != nil {
			one.Value = others[one.Key]
		}
		out = AppendValue(append(AppendString(Comma(out), one.Key), ':'), one.Value, quoted)
	}
	return append(out, '}')
}

// AppendExpires appends "expires" with the times of the counters that expire, or nothing.
func AppendExpires(out []byte, list []counter.Counter, expires map[string]int64) []byte {
	if len(expires) == 0 {
		return out
	}
	out = append(out, `,"expires":{`...)
	for _, one := range list {
		if expiresMs := expires[one.Key]; expiresMs != 0 {
			out = AppendString(append(AppendString(Comma(out), one.Key), ':'), counter.TimeText(expiresMs))
		}
	}
	return append(out, '}')
}

// AppendKeyValue appends "key" and "value".
func AppendKeyValue(out []byte, one counter.Counter, quoted bool) []byte {
	out = AppendString(append(out, `,"key":`...), one.Key)
	return AppendValue(append(out, `,"value":`...), one.Value, quoted)
}

// AppendContribution appends {"group","key","user","revision"} with the fields of the first
// contribution in the outcome of o. Any further ones are in "others".
func AppendContribution(out []byte, r *counter.Result, o *counter.Operation, quoted bool) []byte {
	list := r.Outcomes[0].Contributions
	out = AppendString(append(out, `{"group":`...), o.Group)
	out = AppendStringField(out, "key", list[0].Key)
	out = AppendStringField(out, "user", o.Contributor)
	out = AppendNumberField(out, "revision", r.Revision)
	out = appendIf(o.Keep != 0, out, "changed", strconv.AppendBool, r.Outcomes[0].Changed)
	out = appendContributionFields(append(out, ','), &list[0], quoted)
	if len(list) > 1 {
		out = appendContributions(out, "others", list[1:], quoted)
	}
	return append(out, "}\n"...)
}

// AppendListedContribution appends {"group","key"} with the fields of the contribution.
func AppendListedContribution(out []byte, group string, c *counter.Contribution, quoted bool) []byte {
	out = AppendStringField(AppendString(append(out, `{"group":`...), group), "key", c.Key)
	return append(appendContributionFields(append(out, ','), c, quoted), '}')
}

// appendContributions appends a field with the contributions by key.
func appendContributions(out []byte, name string, list []counter.Contribution, quoted bool) []byte {
	out = append(appendName(out, name), '{')
	for i := range list {
		out = append(AppendString(Comma(out), list[i].Key), ":{"...)
		out = append(appendContributionFields(out, &list[i], quoted), '}')
	}
	return append(out, '}')
}

// appendContributionFields appends "value", "counter", "contributors", and "expires" if the
// contribution expires.
func appendContributionFields(out []byte, c *counter.Contribution, quoted bool) []byte {
	out = AppendValue(append(out, `"value":`...), c.Value, quoted)
	out = AppendValue(append(out, `,"counter":`...), c.Counter, quoted)
	out = AppendNumberField(out, "contributors", c.Contributors)
	if c.ExpiresMs != 0 {
		out = AppendStringField(out, "expires", counter.TimeText(c.ExpiresMs))
	}
	return out
}
