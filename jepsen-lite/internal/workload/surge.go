package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"tally/counter"
	"tally/jepsen-lite/history"
)

// Surge counts the outcomes of a crowd's changes.
type Surge struct {
	sent, acknowledged, overloaded, unknown int
}

// Proven reports whether the nodes have both applied and refused changes of the crowd. Only then can
// the checks find a refused change that was applied, and an acknowledged one that was not.
func (s *Surge) Proven() bool { return s.acknowledged > 0 && s.overloaded > 0 }

// String describes the outcomes.
func (s *Surge) String() string {
	return fmt.Sprintf("of %d changes, %d were acknowledged, %d were refused as overloaded, and %d have an unknown outcome",
		s.sent, s.acknowledged, s.overloaded, s.unknown)
}

func (s *Surge) count(outcome history.Type, reply history.Reply) {
	s.sent++
	switch {
	case outcome == history.TypeOK:
		s.acknowledged++
	case outcome == history.TypeInfo:
		s.unknown++
	case reply.Code == string(counter.Overloaded):
		s.overloaded++
	}
}

const (
	// surgeRequests is how many requests each caller of a wave sends. A wave has a fixed size instead
	// of a duration, so that a fast machine does not produce a history that takes minutes to check.
	surgeRequests = 3
	// wavePause limits the requests that fail while another fault keeps the nodes down.
	wavePause = 500 * time.Millisecond
)

// Surge sends waves of callers until the result is proven or ctx ends. It returns when every request
// has a reply or has timed out. The history records them like those of the workloads.
func (s *Suite) Surge(ctx context.Context, random *rand.Rand, callers int) *Surge {
	surge := new(Surge)
	for ctx.Err() == nil {
		s.wave(ctx, random, callers, surge)
		if surge.Proven() {
			break
		}
		sleep(ctx, wavePause)
	}
	return surge
}

// wave starts all callers at once, and counts their changes in surge. Most of them call one node.
func (s *Suite) wave(ctx context.Context, random *rand.Rand, callers int, surge *Surge) {
	nodes := s.config.Nodes()
	popular := nodes[random.IntN(len(nodes))]
	group := s.groups.take(lane{workload: history.Surge}, operationsMax)[0]
	var mu sync.Mutex // guards surge
	var crowd sync.WaitGroup
	for i := range callers {
		node := popular
		if i < callers/3 {
			node = nodes[i%len(nodes)]
		}
		c := s.newCrowdClient(node, rand.New(rand.NewPCG(random.Uint64(), 0)))
		crowd.Go(func() {
			defer c.http.CloseIdleConnections()
			for range surgeRequests {
				op := crowdRequest(c, group)
				outcome, reply := c.do(ctx, op)
				if !op.Kind.IsRead() {
					mu.Lock()
					surge.count(outcome, reply)
					mu.Unlock()
				}
				if reply.Status == 0 || reply.Code == string(counter.NoLeader) || ctx.Err() != nil {
					return // further requests would only prolong the wave
				}
			}
		})
	}
	crowd.Wait()
}

// newCrowdClient returns a client with a connection of its own. Half of the clients give the node only
// 1 to 512 ms. So deadlines pass at every stage of a request, however fast the machine is.
func (s *Suite) newCrowdClient(node Node, random *rand.Rand) *client {
	c := s.newClient(lane{workload: history.Surge}, node, s.newTransport(), random)
	if random.IntN(2) == 0 {
		c.nodeTimeout = time.Millisecond << random.IntN(10)
	}
	return c
}

// crowdRequest returns a like or a read, with or without a user.
func crowdRequest(c *client, group string) history.Op {
	like := history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "likes", Value: 1}}}
	op := history.Op{Kind: history.Increase, Parts: []history.Part{like}}
	switch c.random.IntN(8) {
	case 0:
		op = history.Op{Kind: history.Read, Parts: []history.Part{{Kind: history.Read, Group: group}}}
	case 1, 2: // nodes retry such a change, so a refusal can follow an attempt that was applied
		op.Key = uuidv7(time.Now(), c.random)
	}
	if c.random.IntN(4) > 0 {
		op.User = fmt.Sprint("viewer-", c.process)
	}
	return op
}
