package decode

import (
	"slices"
	"strings"

	"tally/counter"
)

// CompactBatch is a fast path for the most common body of a batch, which the Go client also sends:
//
//	{"operations":[{"op":"increase","group":"g","counters":{"a":1,"b":2}},...]}
//
// The fields must be in this order, without white space, escapes or options. For any other body it
// returns nil, and BatchBody decodes the body or reports the error. FuzzCompactBatch checks that
// both agree. Without this path, a cluster serves about 15% fewer batches.
func CompactBatch(text string, operationsMax int) []counter.Operation {
	s := scanner(text)
	if !s.skip("{") {
		return nil
	}
	room := newRoom(min(len(text)/operationBytes+1, operationsMax))
	operations := s.operations(&room, operationsMax)
	if s != "}" {
		return nil
	}
	return operations
}

// room has empty lists, whose capacity many operations and counters share.
type room struct {
	operations []counter.Operation
	counters   []counter.Counter
}

func newRoom(size int) room {
	return room{make([]counter.Operation, 0, size), make([]counter.Counter, 0, size)}
}

// scanner is the unread part of a body.
type scanner string

// operations reads "operations":[...]. It returns nil if that fails.
func (s *scanner) operations(room *room, operationsMax int) []counter.Operation {
	if !s.skip(`"operations":[`) {
		return nil
	}
	operations := room.operations
	for more := true; more; more = s.skip(",") {
		kind, known := counter.ParseKind(s.between(`{"op":"`, `",`))
		group := s.between(`"group":"`, `","counters":{`)
		counters := s.appendCounters(room.counters)
		if !known || group == "" || counters == nil || !s.skip("}}") || len(operations) == operationsMax {
			return nil
		}
		room.counters = counters[len(counters):]
		operations = append(operations, counter.Operation{Kind: kind, Group: group, Counters: slices.Clip(counters)})
	}
	if !s.skip("]") {
		return nil
	}
	room.operations = operations[len(operations):]
	return slices.Clip(operations)
}

// appendCounters reads "a":1,"b":2 into an empty list. It returns nil if that fails.
func (s *scanner) appendCounters(list []counter.Counter) []counter.Counter {
	for more := true; more; more = s.skip(",") {
		key := s.between(`"`, `":`)
		value, err := counter.ParseValue(s.take(func(c byte) bool { return c == '-' || '0' <= c && c <= '9' }))
		duplicate := slices.ContainsFunc(list, func(c counter.Counter) bool { return c.Key == key })
		if key == "" || err != nil || duplicate || len(list) == counter.GroupCountersMax {
			return nil
		}
		list = append(list, counter.Counter{Key: key, Value: value})
	}
	return list
}

// between reads before, a text of printable ASCII, and after. It returns the text, or "" if that
// fails.
func (s *scanner) between(before, after string) string {
	if !s.skip(before) {
		return ""
	}
	text := s.take(func(c byte) bool { return ' ' <= c && c <= '~' && c != '"' && c != '\\' })
	if !s.skip(after) {
		return ""
	}
	return text
}

// skip reads literal, and reports whether it came next.
func (s *scanner) skip(literal string) bool {
	rest, found := strings.CutPrefix(string(*s), literal)
	*s = scanner(rest)
	return found
}

// take reads bytes as long as they match.
func (s *scanner) take(match func(byte) bool) string {
	text, end := string(*s), 0
	for end < len(text) && match(text[end]) {
		end++
	}
	*s = scanner(text[end:])
	return text[:end]
}
