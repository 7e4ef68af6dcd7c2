package client

import (
	"strings"

	"tally/counter"
)

// Fast paths for the most common replies, exactly as nodes write them. For any other text they
// report false, and the functions of reply.go decode it. FuzzCompactReplies checks that both agree.

// compactBatch reads {"revision":7,"results":[{"group":"g","counters":{"a":1}}]}.
func compactBatch(body []byte, operations []counter.Operation) (result counter.Result, ok bool) {
	s := scanner{rest: string(body)}
	s.skip(`{"revision":`)
	result.Revision = s.revision()
	s.skip(`,"results":[`)
	result.Outcomes = make([]counter.Outcome, len(operations))
	for i := range operations {
		o := &operations[i]
		if o.Kind != counter.Increase && o.Kind != counter.Decrease && o.Kind != counter.Set || o.Bounds.Clamp || s.failed {
			return result, false
		}
		s.separate(i)
		s.skip(`{"group":`)
		s.name(o.Group)
		s.skip(`,"counters":{`)
		counters := make([]counter.Counter, len(o.Counters))
		for j, named := range o.Counters {
			s.separate(j)
			s.name(named.Key)
			s.skip(":")
			counters[j] = counter.Counter{Key: named.Key, Value: s.value()}
		}
		s.skip("}}")
		result.Outcomes[i] = counter.Outcome{Group: o.Group, Counters: counters}
	}
	s.skip("]}")
	return result, s.ended() && result.Revision != 0
}

// compactReading reads {"group":"g","revision":7,"modRevision":5,"counters":{"a":1}}, with sorted keys.
func compactReading(body []byte, group string) (counter.Reading, bool) {
	s := scanner{rest: string(body)}
	reading := counter.Reading{Group: group, Counters: []counter.Counter{}}
	s.skip(`{"group":`)
	s.name(group)
	s.skip(`,"revision":`)
	reading.Revision = s.revision()
	s.skip(`,"modRevision":`)
	reading.ModRevision = s.revision()
	s.skip(`,"counters":{`)
	for last := ""; !s.failed && !strings.HasPrefix(s.rest, "}"); {
		s.separate(len(reading.Counters))
		key := s.text()
		s.skip(":")
		s.failed = s.failed || key <= last
		reading.Counters, last = append(reading.Counters, counter.Counter{Key: key, Value: s.value()}), key
	}
	s.skip("}}")
	return reading, s.ended()
}

// scanner reads a text. After a mismatch, failed stays set.
type scanner struct {
	rest   string
	failed bool
}

func (s *scanner) skip(literal string) {
	rest, found := strings.CutPrefix(s.rest, literal)
	s.rest, s.failed = rest, s.failed || !found
}

// separate reads the comma before an element of a list, unless it is the first.
func (s *scanner) separate(index int) {
	if index > 0 {
		s.skip(",")
	}
}

// text reads a string of printable ASCII without escapes.
func (s *scanner) text() string {
	s.skip(`"`)
	text := s.take(func(c byte) bool { return ' ' <= c && c <= '~' && c != '"' && c != '\\' })
	s.skip(`"`)
	return text
}

// name reads a string that must be the wanted one.
func (s *scanner) name(wanted string) {
	if s.text() != wanted {
		s.failed = true
	}
}

func (s *scanner) value() int64 {
	if s.failed {
		return 0
	}
	value, err := counter.ParseValue(s.take(func(c byte) bool { return c == '-' || '0' <= c && c <= '9' }))
	s.failed = err != nil
	return value
}

func (s *scanner) revision() uint64 {
	s.failed = s.failed || strings.HasPrefix(s.rest, "-")
	return uint64(s.value())
}

// take reads bytes as long as they match.
func (s *scanner) take(match func(byte) bool) string {
	end := 0
	for end < len(s.rest) && match(s.rest[end]) {
		end++
	}
	text := s.rest[:end]
	s.rest = s.rest[end:]
	return text
}

func (s *scanner) ended() bool { return !s.failed && (s.rest == "" || s.rest == "\n") }
