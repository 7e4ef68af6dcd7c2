package workload

import (
	"fmt"
	"slices"
	"sync"
)

// groups assigns groups to clients. The clients of one lane share a group until it has received
// operationsMax requests. Lanes limit the concurrent requests to one group, because the time to
// check linearizability grows exponentially with them.
type groups struct {
	mu      sync.Mutex
	numbers map[string]int    // number of names assigned, by workload
	current map[lane]*current // the groups in use
	used    []string          // all assigned names
}

// operationsMax is the number of requests to a group before a new one is used.
const operationsMax = 150

// awkwardSuffixes are parts of group names that could be mistaken for a part of the URL, or decoded
// twice or too early.
func awkwardSuffixes() []string {
	return []string{"é/counters", "", "|/x", "%2F", " a+b", "/../c", "?&="}
}

// lane is a set of clients of one workload, on all nodes.
type lane struct {
	workload string
	number   int
}

type current struct {
	number     int
	operations int
}

func newGroups() *groups {
	return &groups{numbers: map[string]int{}, current: map[lane]*current{}}
}

// take returns the groups for the next count requests of a lane. It returns one group per name
// suffix in parts, or a single group if parts is empty.
func (g *groups) take(l lane, count int, parts ...string) []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.current[l]
	fresh := c == nil || c.operations+count > operationsMax
	if fresh {
		c = &current{number: g.numbers[l.workload]}
		g.numbers[l.workload]++
		g.current[l] = c
	}
	c.operations += count
	suffixes := awkwardSuffixes()
	names := partNames(fmt.Sprintf("%s-%d%s", l.workload, c.number, suffixes[c.number%len(suffixes)]), parts)
	if fresh {
		g.used = append(g.used, names...)
	}
	return names
}

func partNames(base string, parts []string) []string {
	if len(parts) == 0 {
		return []string{base}
	}
	names := make([]string, len(parts))
	for i, part := range parts {
		names[i] = base + "." + part
	}
	return names
}

// one returns the group for the next request of a lane.
func (g *groups) one(l lane) string { return g.take(l, 1)[0] }

// keep records a group that is used for the whole run.
func (g *groups) keep(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.used = append(g.used, name)
}

// all returns every group that was used.
func (g *groups) all() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.used)
}
