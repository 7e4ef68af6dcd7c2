package workload

import (
	"context"
	"math/rand/v2"

	"golang.org/x/sync/errgroup"

	"tally/jepsen-lite/history"
)

// MakeBacklog changes one watched group more often than a node lets a waiting user fall behind. It
// returns when the changes are acknowledged, or with an error when ctx ends. They count as a crowd's
// requests, because many fail during another fault.
func (s *Suite) MakeBacklog(ctx context.Context, random *rand.Rand) error {
	const writers, changesEach = 25, 4
	// Of the watchers of single keys, some see this key and some do not.
	part := history.Part{Kind: history.Increase, Group: pick(random, watchedGroups()), Counters: []history.Counter{{Key: "k1", Value: 1}}}
	transport := s.newTransport()
	defer transport.CloseIdleConnections()
	var group errgroup.Group
	for range writers {
		c := s.newClient(lane{workload: history.Surge}, Node{}, transport, rand.New(rand.NewPCG(random.Uint64(), 0)))
		send := func() (history.Type, history.Reply) {
			c.node = pick(c.random, s.config.Nodes())
			return c.one(ctx, part)
		}
		group.Go(func() error {
			for range changesEach {
				if err := untilOK(ctx, send); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}
