package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"tally/internal/encoding/hint"
)

const (
	// mistakesMax is how many segments of a path can be wrong or missing for a route to be suggested.
	mistakesMax = 2
	// suggestionBytesMax is the longest path for which a route is suggested. The error repeats it.
	suggestionBytesMax = 1024
)

// synonyms has the words that other APIs use for a segment of our paths.
var synonyms = map[string][]string{
	"increase":     {"increment", "incr", "incrby", "inc", "add"},
	"decrease":     {"decrement", "decr", "decrby", "dec", "subtract"},
	"counters":     {"key", "keys"},
	"rankings":     {"leaderboard", "leaderboards"},
	"watch":        {"events", "stream", "subscribe"},
	"socket":       {"ws", "websocket"},
	"cluster":      {"status", "members"},
	"readyz":       {"health", "healthz", "healthcheck", "readiness"},
	"livez":        {"ping", "liveness"},
	"openapi.yaml": {"openapi", "swagger", "swagger.json", "docs"},
	"console":      {"ui", "admin", "dashboard"},
}

// nearestRoute returns the request that a client probably meant, such as "GET /readyz", or "". The
// path is escaped, and its names stay as they are.
func nearestRoute(table []route, method, path string) string {
	if len(path) > suggestionBytesMax || !utf8.ValidString(path) {
		return ""
	}
	sent := segments(strings.TrimPrefix(path, "/api/"))
	nearest, lowestCost := "", 0
	for _, rt := range table {
		if !rt.maySuggestFor(method) {
			continue
		}
		corrected, mistakes, fits := correct(sent, segments(rt.path))
		if !fits || mistakes > mistakesMax {
			continue
		}
		cost := 2 * mistakes
		if rt.method != method {
			cost++ // the method only breaks ties
		}
		if nearest == "" || cost < lowestCost {
			nearest, lowestCost = rt.method+" /"+strings.Join(corrected, "/"), cost
		}
	}
	return nearest
}

// maySuggestFor leaves out the console's files, which may not exist, and deletions that the client
// has not asked for.
func (rt *route) maySuggestFor(method string) bool {
	return !strings.HasSuffix(rt.path, ":file") && (rt.method != http.MethodDelete || method == http.MethodDelete)
}

func segments(path string) []string { return strings.Split(strings.Trim(path, "/"), "/") }

// correct fits the segments that a client has sent to a route's pattern.
func correct(sent, pattern []string) (corrected []string, mistakes int, fits bool) {
	for _, wanted := range pattern {
		next := ""
		if len(sent) > 0 {
			next = sent[0]
		}
		switch {
		case next != "" && (next == wanted || strings.HasPrefix(wanted, ":")):
			corrected = append(corrected, next)
			sent = sent[1:]
		case resembles(next, wanted):
			corrected = append(corrected, wanted)
			sent = sent[1:]
			mistakes++
		case wanted == "v1" || wanted == "counters": // often left out
			corrected = append(corrected, wanted)
			mistakes++
		default:
			return nil, 0, false
		}
	}
	return corrected, mistakes, len(sent) == 0
}

func resembles(sent, wanted string) bool {
	return hint.IsTypo(sent, wanted) || slices.Contains(synonyms[wanted], strings.ToLower(sent))
}
