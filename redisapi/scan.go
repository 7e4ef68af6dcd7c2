package redisapi

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"

	"tally/counter"
)

const (
	scanDefault = 10 // default COUNT
	scanMax     = 1000
	// patternBytesMax allows the longest key with a * around each byte.
	patternBytesMax = 2*counter.GroupBytesMax + 1
	// scansMax is how many cursors a node remembers. Each page of a scan has one.
	scansMax = 10_000
)

// scans maps each SCAN cursor to the last key listed. A Redis cursor is a number, so it cannot hold
// the key itself.
type scans struct {
	mu        sync.Mutex
	last      uint64 // the most recently issued cursor
	positions map[uint64]string
}

func newScans() *scans {
	// With a random start, cursors of other nodes and of earlier processes are unknown here.
	// They stay small, because some clients parse them as floating-point numbers.
	return &scans{last: rand.Uint64N(1 << 48), positions: map[uint64]string{}}
}

// add returns a cursor that resumes after key. It evicts the oldest cursor if there are too many.
func (s *scans) add(key string) (cursor uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	s.positions[s.last] = key
	delete(s.positions, s.last-scansMax)
	return s.last
}

func (s *scans) find(cursor uint64) (key string, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key, found = s.positions[cursor]
	return key, found
}

// SCAN cursor [MATCH pattern] [COUNT n]
func (p *pipeline) scan(a []string) error {
	cursor, err := strconv.ParseUint(a[0], 10, 64)
	if err != nil {
		return errors.New("invalid cursor")
	}
	after := ""
	if cursor != 0 {
		var found bool
		if after, found = p.server.scans.find(cursor); !found {
			return errors.New("the cursor is too old or from another node; begin again with SCAN 0")
		}
	}
	pattern, count := "*", int64(scanDefault)
	for options := a[1:]; len(options) > 0; options = options[2:] {
		if len(options) < 2 {
			return errors.New("SCAN needs a value for " + quote(options[0]))
		}
		switch strings.ToUpper(options[0]) {
		case "MATCH":
			pattern = options[1]
		case "COUNT":
			if count, err = parseInt(options[1]); err != nil {
				return err
			}
		default:
			return errors.New("SCAN takes MATCH and COUNT, not " + quote(options[0]))
		}
	}
	if strings.ContainsAny(pattern, `?[\`) {
		return errors.New("only * has a special meaning in a pattern")
	}
	if len(pattern) > patternBytesMax {
		return errors.New("a pattern has at most " + strconv.Itoa(patternBytesMax) + " bytes")
	}
	prefix, _, _ := strings.Cut(pattern, "*")
	page, refusal := p.server.service.List(p.server.ctx, &p.caller, prefix, after, int(min(max(count, 1), scanMax)), false)
	if refusal != nil {
		return refusal
	}
	next := uint64(0)
	if page.More {
		next = p.server.scans.add(page.Groups[len(page.Groups)-1].Group)
	}
	p.appendKeys(next, &page, counter.ParsePattern(pattern))
	return nil
}

func (p *pipeline) appendKeys(next uint64, page *counter.GroupPage, pattern counter.Pattern) {
	var keys []string
	for _, g := range page.Groups {
		if pattern.Match(g.Group) {
			keys = append(keys, g.Group)
		}
	}
	p.out = appendText(appendArray(p.out, 2), strconv.FormatUint(next, 10))
	p.out = appendArray(p.out, len(keys))
	for _, key := range keys {
		p.out = appendText(p.out, key)
	}
}
