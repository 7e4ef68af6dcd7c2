package encode

import (
	"maps"
	"math/big"
	"slices"

	"tally/counter"
	"tally/internal/encoding/opjson"
)

// AppendTimelineFields appends the fields of a Timeline as defined in docs/openapi.yaml, except for
// "changes".
func AppendTimelineFields(out []byte, t *counter.Timeline, quoted bool) []byte {
	out = opjson.AppendString(append(out, `"group":`...), t.Group)
	out = opjson.AppendNumberField(out, "revision", t.Revision)
	out = opjson.AppendStringField(out, "since", counter.TimeText(t.Since.UnixMilli()))
	out = opjson.AppendStringField(out, "until", counter.TimeText(t.Until.UnixMilli()))
	out = opjson.AppendNumberField(out, "stepMs", t.Step.Milliseconds())
	out = append(out, `,"counters":{`...)
	for _, key := range slices.Sorted(maps.Keys(t.Counters)) {
		out = append(opjson.AppendString(opjson.Comma(out), key), ':')
		out = appendCounterTimeline(out, t.Counters[key], quoted)
	}
	return opjson.AppendNumberField(append(out, '}'), "changeCount", t.ChangeCount)
}

func appendCounterTimeline(out []byte, c counter.CounterTimeline, quoted bool) []byte {
	var peak *int64
	if c.HasPeak() {
		peak = &c.Peak
	}
	out = appendNullable(append(out, `{"start":`...), c.Start, quoted)
	out = appendNullable(append(out, `,"peak":`...), peak, quoted)
	out = append(out, `,"points":[`...)
	for _, p := range c.Points {
		out = opjson.AppendString(append(opjson.Comma(out), `{"time":`...), counter.TimeText(p.Time.UnixMilli()))
		out = opjson.AppendValue(append(out, `,"value":`...), p.Value, quoted)
		out = opjson.AppendValue(append(out, `,"high":`...), p.High, quoted)
		out = appendSum(append(out, `,"added":`...), p.Added, quoted)
		out = appendSum(append(out, `,"removed":`...), p.Removed, quoted)
		out = append(out, '}')
	}
	return append(out, "]}"...)
}

func appendNullable(out []byte, value *int64, quoted bool) []byte {
	if value == nil {
		return append(out, "null"...)
	}
	return opjson.AppendValue(out, *value, quoted)
}

func appendSum(out []byte, sum *big.Int, quoted bool) []byte {
	if quoted {
		return append(sum.Append(append(out, '"'), 10), '"')
	}
	return sum.Append(out, 10)
}
