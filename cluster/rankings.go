package cluster

import (
	"context"
	"slices"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/writes"
	"tally/counter"
	"tally/fsm"
)

const (
	// rankingsInterval is how often a node checks whether a ranking needs to be built.
	rankingsInterval = 50 * time.Millisecond
	// rankingsPause is the time between two steps of building, in which changes are applied.
	rankingsPause = time.Millisecond
)

// DeclareRanking adds a ranking of groups, or replaces the one with its name. A declaration without
// a key deletes that ranking, if there is one. Errors are as for Propose.
func (n *Node) DeclareRanking(ctx context.Context, r counter.Ranking) error {
	isDeclared := func(other counter.RankingStatus) bool { return other.Ranking == r }
	if limit := n.config.StateBytesMax; r.Key != "" && limit != 0 && n.machine.Bytes() >= limit && !slices.ContainsFunc(n.machine.Rankings(), isDeclared) {
		return counter.Errorf(counter.StateFull, "the state takes more than %d MiB, and a ranking would add to it; find the largest prefixes with \"tally usage\" and delete counters, or raise --state-bytes-max", limit>>20)
	}
	command := &fsm.Command{Type: fsm.TypeRanking, Ranking: r}
	err := n.leadership.Retry(ctx, false, writes.IsFinal, func() *counter.Error {
		leader := n.raft.LeaderID()
		if leader == "" {
			return errNoLeader()
		}
		if err := n.membership.Refuse(); err != nil {
			return err
		}
		if err := n.checkLevel(ctx, command.LowestLevel()); err != nil {
			return err
		}
		declaration := &writes.Change{Command: command.Append(nil)}
		n.proposer.Propose(ctx, leader, []*writes.Change{declaration})
		return declaration.Err
	})
	if err != nil {
		return err
	}
	return nil
}

// Rankings returns all rankings of groups. The read is linearizable and not rate-limited.
func (n *Node) Rankings(ctx context.Context) ([]counter.RankingStatus, error) {
	if _, err := n.admitRead(ctx, counter.Caller{}, false); err != nil {
		return nil, err
	}
	return n.machine.Rankings(), nil
}

// Ranking returns a page of a ranking of groups, as fsm.Machine.Ranking does. The read is
// linearizable unless stale is set.
func (n *Node) Ranking(ctx context.Context, caller counter.Caller, name string, q counter.RankQuery, stale bool) (counter.RankPage, error) {
	quota, refusal := n.admitRead(ctx, caller, stale)
	if refusal != nil {
		return counter.RankPage{}, refusal
	}
	page, refusal := n.machine.Ranking(name, q)
	if page.Quota = quota; refusal != nil {
		refusal.Quota = quota
		return page, refusal
	}
	return page, nil
}

// buildRankings builds the entries of rankings in small steps, until ctx ends.
func (n *Node) buildRankings(ctx context.Context) {
	for pause := rankingsInterval; raftnode.Sleep(ctx, pause); {
		if pause = rankingsInterval; n.machine.BuildRankings() {
			pause = rankingsPause
		}
	}
}
