package members

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tally/cluster/internal/status"
)

// The rule against flapping: the first suspect handover to a voter lengthens its probation by
// penaltyMin, and each further one by twice as much as the one before.
const (
	penaltyMin         = 5 * time.Second
	penaltiesMax       = 6
	outagePenaltiesMax = 1
)

// probations has the voters that should have led in place of this node in the last round. Followers
// keep them too, so that a node that has just been elected need not begin them again.
type probations map[string]streak

// A streak is the time in which one process of a voter was better in every round, for one reason.
type streak struct {
	since  time.Time
	reason reason
	starts uint64 // a restart can fall between two rounds
}

// observe records a round. It returns the voters whose probation has ended.
func (p *probations) observe(view status.View, now time.Time) (due []string) {
	next := probations{}
	for _, id := range view.Voters {
		why, starts := reasonToGo(view, id), view.Answers[id].Progress.Starts
		if why == (reason{}) {
			continue
		}
		current := (*p)[id]
		if current.reason != why || current.starts != starts {
			current = streak{since: now, reason: why, starts: starts}
		}
		next[id] = current
		if now.Sub(current.since) >= why.probationAfter(suspectHandovers(view.Self, id)) {
			due = append(due, id)
		}
	}
	*p = next
	return due
}

func (r reason) probationAfter(suspectHandovers int) time.Duration {
	penalties := min(suspectHandovers, penaltiesMax)
	if r.isOutage {
		penalties = min(penalties, outagePenaltiesMax)
	}
	return r.probation + penaltyMin<<penalties - penaltyMin
}

// handOverIfDue transfers leadership if another voter should lead. The view may be out of date, but
// Transfer asks the successor again.
func (m *Membership) handOverIfDue(ctx context.Context, view status.View) {
	due := m.probations.observe(view, time.Now())
	if len(due) == 0 || !m.Raft.Ready() {
		return
	}
	slices.SortFunc(due, m.nearerFirst)
	id := rank(view, due)[0]
	why := m.probations[id].reason
	m.Logger.Info("transferring leadership to a voter "+why.text, "to", id)
	// An attempt that fails counts too, because it may have paused the changes.
	m.Exchange.Handovers.Add(id, m.Exchange.Wall())
	m.Handovers.WithLabelValues(why.label).Inc()
	clear(m.probations)
	ctx, cancel := context.WithTimeout(ctx, m.RequestTimeout)
	defer cancel()
	if err := m.Serve(ctx, Request{Action: ActionTransfer, ID: id}); err != nil {
		m.Logger.Warn("cannot transfer leadership to a better suited voter; check both nodes with tally status", "to", id, "error", err)
	}
}

func (m *Membership) nearerFirst(a, b string) int {
	toA, _ := m.Members.RoundTrip(a)
	toB, _ := m.Members.RoundTrip(b)
	return cmp.Compare(toA, toB)
}
