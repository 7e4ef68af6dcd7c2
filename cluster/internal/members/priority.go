package members

import (
	"context"
	"slices"
	"time"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
	"tally/counter"
)

const (
	// probation is how long a voter with a higher priority must be fit before it gets the leadership.
	probation = 5 * time.Second
	// Each suspect handover to a voter doubles its probation, up to probationDoublingsMax times. Such a
	// handover has not lasted, so the voter may have a fault that its status does not show.
	probationDoublingsMax = 6
)

// preference finds the voter that should lead in place of this node. Followers observe the voters
// too, so that a node that has just been elected need not begin their probation again.
type preference struct {
	fit       map[string]streak // the voters with a higher priority that were fit in the last round
	committed uint64            // this node's commit index in the last round
}

// A streak is the time in which one process of a voter was fit in every round.
type streak struct {
	since  time.Time
	starts uint64 // a restart can fall between two rounds
}

// observe records a round. It returns the voter with the highest priority whose probation has ended,
// or "".
func (p *preference) observe(view status.View, now time.Time) (preferred string) {
	fit := map[string]streak{}
	highest := view.Self.LeaderPriority
	for _, id := range view.Voters {
		voter := view.Answers[id]
		if voter.LeaderPriority <= view.Self.LeaderPriority || !p.isFit(voter, view) {
			continue
		}
		current, continues := p.fit[id]
		if !continues || current.starts != voter.Progress.Starts {
			current = streak{since: now, starts: voter.Progress.Starts}
		}
		fit[id] = current
		doublings := min(suspectHandovers(view.Self, id), probationDoublingsMax)
		if now.Sub(current.since) >= probation<<doublings && voter.LeaderPriority > highest {
			preferred, highest = id, voter.LeaderPriority
		}
	}
	p.fit, p.committed = fit, view.Self.CommitIndex
	return preferred
}

// suspectHandovers counts the recent handovers to a voter since it last led until a clean stop. So
// rolling restarts do not lengthen its probation.
func suspectHandovers(self message.NodeInfo, id string) (count int) {
	resignations := self.Resignations[id]
	for _, handover := range self.Handovers[id] {
		if len(resignations) == 0 || handover > slices.Max(resignations) {
			count++
		}
	}
	return count
}

// isOutranked reports whether a voter with a higher priority seems able to succeed this leader.
func (m *Membership) isOutranked(candidate string) bool {
	priority := m.Members.Get(candidate).Priority
	return slices.ContainsFunc(m.Raft.Voters(), func(id string) bool {
		_, failed := m.failedSuccessors.Load(id)
		voter := m.Members.Get(id) // the table lacks this node
		return !failed && voter.Reachable() && voter.Priority > priority
	})
}

// isFit reports whether a voter could take over. Under load every follower lacks the newest entries,
// so the voter only needs those of the last round.
func (p *preference) isFit(voter message.NodeInfo, view status.View) bool {
	if !voter.Serving || voter.DiskFull || voter.Role == counter.RoleLeader {
		return false
	}
	return voter.AppliedIndex >= p.committed && isWellLinked(voter, view)
}

// isWellLinked reports whether the voter, as the leader, could serve all members that this node can.
func isWellLinked(voter message.NodeInfo, view status.View) bool {
	for _, id := range view.Self.Linked {
		_, answered := view.Answers[id]
		if answered && id != voter.ID && !slices.Contains(voter.Linked, id) {
			return false
		}
	}
	return slices.Contains(voter.Linked, view.Self.ID)
}

// handOverIfDue transfers leadership to a voter with a higher priority. It is called after each
// exchange. The view may be out of date, but Transfer asks the successor again.
func (m *Membership) handOverIfDue(ctx context.Context, view status.View) {
	id := m.preference.observe(view, time.Now())
	if id == "" || !m.Raft.Ready() {
		return
	}
	// An attempt that fails counts too, because it may have paused the changes.
	m.Exchange.Handovers.Add(id, m.Exchange.Wall())
	clear(m.preference.fit)
	m.Logger.Info("transferring leadership to a voter with a higher priority", "to", id)
	// The rounds must continue meanwhile, or this node would seem to be cut off.
	m.Raft.Tasks.Start(func() {
		ctx, cancel := context.WithTimeout(ctx, m.RequestTimeout)
		defer cancel()
		if err := m.Serve(ctx, Request{Action: ActionTransfer, ID: id}); err != nil {
			m.Logger.Warn("cannot transfer leadership", "to", id, "error", err)
		}
	})
}
