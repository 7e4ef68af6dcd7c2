// Package result decodes the frequent responses of a node in one pass: those to writes, and to reads
// of counters, contributions and rankings. Their fields do not conflict, so one type holds any of
// them, and a response to a shared request is decoded without knowing its calls. The client then
// checks that each result fits its call.
//
// Duplicate names, invalid UTF-8, trailing data, and numbers that are out of range are errors.
// Unknown fields are ignored, because newer nodes may send them.
package result

import (
	"cmp"
	"maps"
	"math/big"
	"slices"

	"tally/counter"
)

// Result is a response, or an element of its "results". A slice is nil only if its field is missing.
type Result struct {
	Group                 string
	Revision, ModRevision uint64
	HasRevision           bool

	Counters      []counter.Counter      // in the order of the response
	Contributions []counter.Contribution // in the order of the response
	Applied       map[string]int64
	Expires       map[string]int64 // in Unix milliseconds; nil if there are none
	Deleted       []string
	DeletedCount  *int
	EndedHolds    *int
	Changed       bool

	// The page of a ranking.
	Ranking       counter.Ranking
	Count         int
	Sum           *big.Int
	Entries       []counter.RankEntry
	Next, Version string

	// The result of a call in a shared request.
	Problem        []byte // the JSON of "error"
	RetryAfter     uint32 // in seconds
	Replayed, Busy bool

	Results []Result
	// Err is set if an element of Results is JSON of the wrong form. Its other fields then mean
	// nothing, but the other elements are unaffected, because they can belong to other calls.
	Err error
}

// depthMax is the depth of an operation's outcome in the response to a bulk request.
const depthMax = 2

// Decode decodes a response. count is the expected number of its results, and only saves allocations.
func Decode(body []byte, count int) (*Result, error) {
	from, r := newReader(body), new(Result)
	r.read(from, count, 0)
	return r, cmp.Or(from.end(), from.unexpected)
}

// Clone returns a copy that shares no memory that a caller could change.
func (r *Result) Clone() *Result {
	own := *r
	own.Counters, own.Contributions = slices.Clone(r.Counters), slices.Clone(r.Contributions)
	own.Applied, own.Expires = maps.Clone(r.Applied), maps.Clone(r.Expires)
	own.Deleted, own.Entries = slices.Clone(r.Deleted), slices.Clone(r.Entries)
	if r.Sum != nil {
		own.Sum = new(big.Int).Set(r.Sum)
	}
	own.Results = slices.Clone(r.Results)
	for i := range own.Results {
		own.Results[i] = *r.Results[i].Clone()
	}
	return &own
}

func (r *Result) read(from *reader, count, depth int) {
	for name := range from.fields() {
		switch {
		case from.peek() == 'n': // null means that the field is missing
			from.raw()
		case string(name) == "results" && depth < depthMax:
			r.readResults(from, count, depth+1)
		default:
			r.readField(from, name)
		}
	}
}

func (r *Result) readResults(from *reader, count, depth int) {
	r.Results = make([]Result, 0, count)
	for range from.elements() {
		r.Results = append(r.Results, Result{})
		element, outer := &r.Results[len(r.Results)-1], from.unexpected
		from.unexpected = nil
		element.read(from, 1, depth)
		element.Err, from.unexpected = from.unexpected, outer
	}
}

func (r *Result) readField(from *reader, name []byte) {
	switch string(name) {
	case "group":
		r.Group = from.string()
	case "revision":
		r.Revision, r.HasRevision = from.unsigned(64), true
	case "modRevision":
		r.ModRevision = from.unsigned(64)
	case "counters":
		r.Counters = []counter.Counter{}
		for key := range from.fields() {
			r.Counters = append(r.Counters, counter.Counter{Key: string(key), Value: from.int64()})
		}
	case "contributions":
		r.Contributions = []counter.Contribution{}
		for key := range from.fields() {
			r.Contributions = append(r.Contributions, readContribution(from, string(key)))
		}
	case "applied":
		r.Applied = readByKey(from, (*reader).int64)
	case "expires":
		r.Expires = readByKey(from, (*reader).timeMs)
	case "deleted":
		r.Deleted = []string{}
		for range from.elements() {
			r.Deleted = append(r.Deleted, from.string())
		}
	case "deletedCount":
		r.DeletedCount = new(from.int())
	case "endedHolds":
		r.EndedHolds = new(from.int())
	case "changed":
		r.Changed = from.bool()
	case "name":
		r.Ranking.Name = from.string()
	case "prefix":
		r.Ranking.Prefix = from.string()
	case "key":
		r.Ranking.Key = from.string()
	case "count":
		r.Count = from.int()
	case "sum":
		r.Sum = from.bigInt()
	case "entries":
		r.Entries = readEntries(from)
	case "next":
		r.Next = from.string()
	case "version":
		r.Version = from.string()
	case "error":
		r.Problem = from.any()
	case "retryAfter":
		r.RetryAfter = uint32(from.unsigned(32))
	case "replayed":
		r.Replayed = from.bool()
	case "busy":
		r.Busy = from.bool()
	default:
		from.any()
	}
}

// readByKey returns nil for an empty object.
func readByKey(from *reader, readValue func(*reader) int64) (values map[string]int64) {
	for key := range from.fields() {
		if values == nil {
			values = map[string]int64{}
		}
		values[string(key)] = readValue(from)
	}
	return values
}

func readContribution(from *reader, key string) counter.Contribution {
	c := counter.Contribution{Key: key}
	for name := range from.fields() {
		switch string(name) {
		case "value":
			c.Value = from.int64()
		case "counter":
			c.Counter = from.int64()
		case "contributors":
			c.Contributors = from.int()
		case "expires":
			c.ExpiresMs = from.timeMs()
		default:
			from.any()
		}
	}
	return c
}

func readEntries(from *reader) []counter.RankEntry {
	entries := make([]counter.RankEntry, 0, 20) // on the stack, so that most pages need one allocation
	for range from.elements() {
		var e counter.RankEntry
		for name := range from.fields() {
			switch string(name) {
			case "group":
				e.ID = cmp.Or(from.string(), e.ID)
			case "user":
				e.ID = cmp.Or(e.ID, from.string())
			case "value":
				e.Value = from.int64()
			case "rank":
				e.Rank = from.int()
			default:
				from.any()
			}
		}
		entries = append(entries, e)
	}
	return append([]counter.RankEntry{}, entries...)
}
