package redisapi

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"tally/counter"
)

const (
	scanDefault = 10 // default COUNT
	scanMax     = 1000
	// KEYS examines at most keysExaminedMax groups, and returns at most keysMax.
	keysExaminedMax = 100_000
	keysMax         = 10_000
)

// parseScan reads a cursor, MATCH, COUNT, and one more option with the given name.
func parseScan(a []string, more string) (cursor uint64, o options, err error) {
	if cursor, err = strconv.ParseUint(a[0], 10, 64); err != nil {
		return 0, o, errors.New("invalid cursor")
	}
	o, err = parseOptions(a[1:], "MATCH", "COUNT", more)
	return cursor, o, err
}

// SCAN cursor [MATCH pattern] [COUNT n] [TYPE type]
func (p *pipeline) scan(a []string) error {
	cursor, s, err := parseScan(a, "TYPE")
	if err != nil {
		return err
	}
	after := ""
	if cursor != 0 {
		var found bool
		if after, found = p.server.scans.find(cursor); !found {
			return errors.New("the cursor is too old or from another node; begin again with SCAN 0")
		}
	}
	keys, last, err := p.listPage(&s, after)
	next := uint64(0)
	if last != "" {
		next = p.server.scans.add(p.caller.Principal.User, last)
	}
	p.out = appendTexts(appendText(appendArray(p.out, 2), strconv.FormatUint(next, 10)), keys)
	return err
}

// listPage returns the matching keys among the next groups, which belong to all databases. last is
// the group after which to continue, "" at the end.
func (p *pipeline) listPage(s *options, after string) (keys []string, last string, _ error) {
	prefix := counter.PlainPrefix(globPrefix(s.pattern))
	page, err := p.server.service.List(p.server.ctx, &p.caller, prefix, after, int(min(max(s.count, 1), scanMax)), s.keyType != "")
	if err != nil {
		return nil, "", err
	}
	for _, g := range page.Groups {
		database, key := counter.KeyOfGroup(g.Group)
		if database == p.database && matchGlob(s.pattern, key) && (s.keyType == "" || s.keyType == typeOf(&counter.Reading{Counters: g.Counters})) {
			keys = append(keys, key)
		}
	}
	if page.More {
		last = page.Groups[len(page.Groups)-1].Group
	}
	return keys, last, nil
}

// findKeys returns the matching keys of as many pages as it takes to find more than enough.
func (p *pipeline) findKeys(pattern string, enough int) (all []string, err error) {
	err = checkGlob(pattern)
	for after, examined := "", 0; err == nil && len(all) <= enough; examined += scanMax {
		if examined == keysExaminedMax {
			return nil, errManyKeys
		}
		var keys []string
		keys, after, err = p.listPage(&options{pattern: pattern, count: scanMax}, after)
		if all = append(all, keys...); after == "" {
			break
		}
	}
	return all, err
}

var errManyKeys = fmt.Errorf("KEYS examines at most %d keys, and returns at most %d; RANDOMKEY examines as many; use SCAN, or begin the pattern with a prefix", keysExaminedMax, keysMax)

// KEYS pattern
func (p *pipeline) listKeys(a []string) error {
	keys, err := p.findKeys(a[0], keysMax)
	if len(keys) > keysMax {
		return errManyKeys
	}
	p.out = appendTexts(p.out, keys)
	return err
}

// randomKey chooses among the first keys, because groups have no index by position.
func (p *pipeline) randomKey([]string) error {
	keys, err := p.findKeys("*", 0)
	if len(keys) == 0 {
		p.out = p.protocol.appendNull(p.out)
	} else {
		p.out = appendText(p.out, keys[rand.IntN(len(keys))])
	}
	return err
}

// FLUSHDB [ASYNC | SYNC], or with all FLUSHALL
func flush(all bool) func(*pipeline, []string) error {
	return func(p *pipeline, a []string) error {
		if len(a) > 1 || len(a) == 1 && !strings.EqualFold(a[0], "ASYNC") && !strings.EqualFold(a[0], "SYNC") {
			return errors.New("syntax error: the only option is ASYNC or SYNC")
		}
		err := p.server.service.Flush(p.writeCtx, &p.caller, func(database int) bool { return all || database == p.database })
		if p.changed(err); err != nil {
			return err
		}
		return p.ok()
	}
}

func (p *pipeline) dbsize([]string) error {
	counts, err := p.server.service.CountKeys(p.server.ctx, &p.caller, p.stale)
	if err != nil {
		return err
	}
	p.out = appendInt(p.out, int64(counts[p.database].Keys))
	return nil
}
