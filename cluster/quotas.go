package cluster

import (
	"context"
	"errors"
	"time"

	"tally/counter"
)

// quotaWait is how long a new leader waits for a fresh measurement of the quotas if it has an older one.
const quotaWait = 100 * time.Millisecond

// startQuotas starts the measurements for Config.PrefixBytesMax.
func (n *Node) startQuotas(ctx context.Context) {
	if len(n.config.PrefixBytesMax) > 0 {
		n.raft.Tasks.Start(func() { n.quotas.Sweep(ctx, n.caughtUp.Load) })
		n.raft.Tasks.Start(func() { n.quotas.Remeasure(ctx) })
	}
}

// measureQuotas measures the prefixes before a new leader accepts writes. A large state must not
// delay a failover, so the node waits to the end only if it has no measurement since its start.
func (n *Node) measureQuotas() error {
	if len(n.config.PrefixBytesMax) == 0 {
		return nil
	}
	var enough <-chan time.Time
	if n.quotas.HasMeasured() {
		enough = time.After(quotaWait)
	}
	term := n.raft.CurrentTerm()
	ctx, done := context.WithCancel(n.raft.Tasks.Ctx)
	started := n.raft.Tasks.Start(func() {
		defer done()
		n.quotas.MeasureNow(ctx)
	})
	if !started {
		done()
	}
	select {
	case <-ctx.Done():
	case <-enough:
	}
	if n.raft.CurrentTerm() != term {
		return errors.New("the term has ended while the quotas were measured")
	}
	return nil
}

// addQuotas reports the prefixes that are nearly full.
func (n *Node) addQuotas(symptoms *counter.Symptoms) {
	if quotas := n.quotas.NearlyFull(); len(quotas) > 0 {
		symptoms.NearlyFullPrefixes, symptoms.FullestPrefix, symptoms.FullestPrefixShare = len(quotas), quotas[0].Prefix, quotas[0].Share()
	}
}
