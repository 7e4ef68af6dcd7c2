package cluster

import (
	"slices"
	"sync"
	"testing"

	"tally/counter"
)

// TestDrainSeesEveryAcceptedProposal: a node that stops sets closing and then counts the unanswered
// proposals. A proposal that arrives at that moment must be counted or refused.
func TestDrainSeesEveryAcceptedProposal(t *testing.T) {
	increase := counter.Operation{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{{Key: "k", Value: 1}}}
	large := &counter.Mutation{Batch: true, Operations: slices.Repeat([]counter.Operation{increase}, 1000)} // slow to check
	for range 200 {
		config := new(Config)
		config.ProposalsMax = 1
		q := newProposer(config, nil, nil, nil, nil, nil, nil)
		var refusal *counter.Error
		var counted int64
		var both sync.WaitGroup
		both.Go(func() {
			q.closing.Store(true)
			counted = q.unanswered.Load()
		})
		both.Go(func() { refusal = q.submit(&proposal{mutation: large}) })
		both.Wait()
		if refusal == nil && counted == 0 || refusal != nil && refusal.Code != counter.ShuttingDown {
			t.Fatalf("the node counted %d proposals, and the refusal is %v", counted, refusal)
		}
	}
}
