package httpapi

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"tally/counter"
	"tally/httpapi/internal/watching"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
)

// parameters holds the decoded query parameters of a request.
type parameters struct {
	keys    []string // key=, in the order of the request; nil if there is none
	stale   bool     // consistency=stale
	quoted  bool     // int64=string
	verbose bool
	prefix  *string // nil if there is none
	limit   int     // 0 if there is none
	cursor  *string // not decoded, because each route has its own format; nil if there is none

	user      string // "" if there is none
	around    string // "" if there is none
	ascending bool   // order=asc

	counters bool // counters=true
	all      bool // all=true

	separators string // "" if there are none
	depth      int    // 0 if there is none

	seconds int // of a profile; 0 if there is none
	debug   int // above 0, a profile is text
	gc      int // above 0, a garbage collection precedes a profile

	watch    watching.Query
	timeline timelineQuery
}

// decode reads the query of a URL. Parameters that are not in taken are errors. Only
// key and group may be repeated.
func (q *parameters) decode(raw string, taken []string) *counter.Error {
	var seen []string
	for raw != "" {
		var pair string
		pair, raw, _ = strings.Cut(raw, "&")
		if pair == "" {
			continue
		}
		rawName, rawValue, _ := strings.Cut(pair, "=")
		name, badName := url.QueryUnescape(rawName)
		value, badValue := url.QueryUnescape(rawValue)
		if badName != nil || badValue != nil {
			return counter.Errorf(counter.InvalidRequest, "the query has a %% that is not followed by two hexadecimal digits")
		}
		if name == "_" { // jQuery adds it to bypass caches
			continue
		}
		if !slices.Contains(taken, name) {
			return counter.Errorf(counter.InvalidRequest, "unknown query parameter %s; %s", hint.Shorten(name), hint.Suggest(name, taken)).WithParam(hint.Printable(name))
		}
		if name != "key" && name != "group" && name != "type" && slices.Contains(seen, name) {
			return counter.Errorf(counter.InvalidRequest, "the query parameter %q is given twice; give it once", name).WithParam(name)
		}
		seen = append(seen, name)
		if err := q.set(name, value, taken); err != nil {
			return err.WithParam(name)
		}
	}
	return nil
}

func (q *parameters) set(name, value string, taken []string) *counter.Error {
	switch name {
	case "key":
		return q.addKey(value)
	case "consistency":
		return choose(&q.stale, value, "stale", "linearizable")
	case "int64":
		return choose(&q.quoted, value, "string", "number")
	case "verbose":
		return choose(&q.verbose, value, "true", "false", "")
	case "counters":
		return choose(&q.counters, value, "true", "false")
	case "all":
		return choose(&q.all, value, "true", "false")
	case "order":
		return choose(&q.ascending, value, "asc", "desc")
	case "user":
		return setName(&q.user, value)
	case "around":
		return setName(&q.around, value)
	case "prefix":
		return q.setPrefix(value)
	case "cursor":
		q.cursor = &value
		return nil
	case "seconds":
		return q.setSeconds(value)
	case "debug":
		return setProfileOption(&q.debug, value)
	case "gc":
		return setProfileOption(&q.gc, value)
	case "limit":
		return q.setLimit(value)
	case "separators":
		return q.setSeparators(value)
	case "depth":
		return q.setDepth(value)
	case "group":
		return q.watch.AddGroup(value)
	case "after":
		return q.watch.SetAfter(value)
	case "since":
		if slices.Contains(taken, "until") { // the start of a range, and not of a watch
			return q.timeline.setSince(value)
		}
		return q.watch.SetSince(value)
	case "until":
		return setBound(&q.timeline.until, value)
	case "step":
		return q.timeline.setStep(value)
	case "changes":
		return q.timeline.setChanges(value)
	case "type":
		return q.timeline.addType(value)
	case "lastEventId":
		q.watch.LastEventID = value
		return nil
	case "wait":
		return q.watch.SetWait(value)
	case "once":
		return choose(&q.watch.Once, value, "true", "false")
	case "confirms":
		return choose(&q.watch.Confirms, value, "true", "false")
	case "version":
		return q.watch.SetVersion(value)
	case "contenttype":
		return choose(new(bool), value, "json", "")
	case "sdkappid", "identifier", "usersig", "random":
		return nil // credentials, which authenticate has read
	}
	panic("httpapi: the route table has a query parameter that nothing decodes: " + name)
}

// choose sets *chosen to true if value is yes or one of alsoYes, and to false if it is no.
func choose(chosen *bool, value, yes, no string, alsoYes ...string) *counter.Error {
	if value != yes && value != no && !slices.Contains(alsoYes, value) {
		return counter.Errorf(counter.InvalidRequest, "%s is neither %q nor %q", hint.Shorten(value), yes, no)
	}
	*chosen = value != no
	return nil
}

// setName refuses an empty value, which would mean the same as no parameter. A script may pass an
// empty variable by mistake.
func setName(name *string, value string) *counter.Error {
	if value == "" {
		return counter.Errorf(counter.InvalidRequest, "the parameter is empty; send a name, or leave it out")
	}
	*name = value
	return nil
}

func (q *parameters) addKey(key string) (err *counter.Error) {
	q.keys, err = opjson.AppendKey(q.keys, key)
	return err
}

func (q *parameters) setPrefix(prefix string) *counter.Error {
	if len(prefix) > counter.GroupBytesMax || !utf8.ValidString(prefix) {
		return counter.Errorf(counter.InvalidRequest, "no group ID can have this prefix; send at most %d bytes of UTF-8", counter.GroupBytesMax)
	}
	q.prefix = &prefix
	return counter.CheckPrefix(prefix)
}

func (q *parameters) setLimit(text string) *counter.Error {
	limit, err := strconv.Atoi(text)
	if err != nil || limit < 1 || limit > listLimitMax {
		return counter.Errorf(counter.InvalidRequest, "%s is not a number from 1 to %d", hint.Shorten(text), listLimitMax)
	}
	q.limit = limit
	return nil
}
