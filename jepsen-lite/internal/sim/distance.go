package sim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Between nearby nodes, a reply mostly arrives before the next request is sent. Distant nodes with
// many requests have several messages in flight.
const (
	rateDistant = 50
	// clientsDistant is the number of clients per workload and node. Fewer would not reach the rate.
	clientsDistant = 2
	// durationDistant makes a distant seed take about as much CPU time as a nearby one.
	durationDistant = time.Minute
)

// isDistant chooses three seeds of seven. No other part of a plan repeats with that period.
func isDistant(seed uint64) bool { return slices.Contains([]uint64{2, 5, 6}, seed%7) }

// spreadOut returns the plan with its nodes at distant sites.
func (p Plan) spreadOut(random *rand.Rand) Plan {
	const ms = time.Millisecond
	p.Sites = pick(random, [][]time.Duration{
		{15 * ms, 15 * ms, 15 * ms},
		{33 * ms, 33 * ms, 33 * ms},
		{0, 0, 66 * ms},
		{0, 0, 136 * ms},
		{5 * ms, 20 * ms, 45 * ms},
	}...)
	random.Shuffle(len(p.Sites), func(i, k int) { p.Sites[i], p.Sites[k] = p.Sites[k], p.Sites[i] })
	p.Duration, p.Rate = durationDistant, rateDistant
	p.Nodes = max(p.Nodes, 2)
	p.AppendEntriesMax = pick(random, 4, 16, 32)
	return p
}

// clients returns the number of clients per workload and node.
func (p Plan) clients() int {
	if p.Sites != nil {
		return clientsDistant
	}
	return 1
}

// latency returns the delay of a healthy link. Clients are near every node, so that they can see a
// change on one node before it can have reached another.
func (p Plan) latency(from, to string) time.Duration {
	if p.Sites == nil || from == clientHost || to == clientHost {
		return p.Latency
	}
	a, b := p.site(from), p.site(to)
	if a == b {
		return p.Latency
	}
	return p.Latency + (p.Sites[a]+p.Sites[b])/2
}

// site assigns n1, n2 and so on to the sites in turn.
func (p Plan) site(node string) int { return int(node[len(node)-1]) % len(p.Sites) }
