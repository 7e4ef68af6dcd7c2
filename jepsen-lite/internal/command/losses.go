package command

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"
)

// One of lossOdds responses to successful changes is lost.
const lossOdds = 10

// losses chooses the successful changes whose responses are lost.
type losses struct {
	random *rand.Rand
	// Each route loses its first response, so that the set-up of a short test cannot take the only loss.
	routes map[string]bool
	// An outage follows that loss. If it outlasts a client's retries, the program gets an unknown
	// outcome for a change that was applied. Faults of nodes do that only by chance.
	outage    time.Duration
	outageEnd time.Duration
}

func newLosses(seed uint64, outage time.Duration) *losses {
	return &losses{random: rand.New(rand.NewPCG(seed, 0)), routes: map[string]bool{}, outage: outage}
}

// choose reports whether the next response is lost.
func (l *losses) choose(route string, now time.Duration) bool {
	if !l.routes[route] {
		l.routes[route] = true
		l.outageEnd = now + l.outage
		return true
	}
	return now < l.outageEnd || l.random.IntN(lossOdds) == 0
}

// routeOf returns the method and path of a change, without the names of groups, keys, holds and users.
func routeOf(r *http.Request) string {
	path, hasNames := strings.CutPrefix(r.URL.EscapedPath(), "/v1/")
	segments := strings.Split(path, "/")
	for i := 1; hasNames && i < len(segments); i += 2 {
		segments[i] = "*"
	}
	return r.Method + " " + strings.Join(segments, "/")
}

// isChange reports whether a request asks to change counters.
func isChange(r *http.Request) bool {
	if !slices.Contains([]string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}, r.Method) {
		return false
	}
	path := r.URL.Path
	if strings.HasPrefix(path, "/v4/") { // the API of Tencent Cloud Chat also reads with POST
		return !strings.HasSuffix(path, "/get_group_counter")
	}
	return path == "/v1/batch" || path == "/v1/bulk" || strings.HasPrefix(path, "/v1/groups") || strings.HasPrefix(path, "/v1/contributions/")
}
