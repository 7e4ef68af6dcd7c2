package status

import (
	"context"
	"maps"
	"slices"

	"tally/cluster/internal/message"
)

// View is the result of one round of status requests. Nobody changes it. It is out of date at once,
// so votes, removals, clocks and checks of data must not depend on it.
type View struct {
	Self      message.NodeInfo            // from before the requests, or the members would appear to lag
	Answers   map[string]message.NodeInfo // of the other members, by ID
	Leader    string
	Voters    []string
	Running   []string // the voters from which any node has recently received a message
	Following []string // the voters that have recently named this node as their leader
	// EarlierCommit is this node's commit index in the round before. Under load, every follower lacks
	// newer entries.
	EarlierCommit uint64
}

// Round requests the status of all other members once.
func (e *Exchange) Round(ctx context.Context) View {
	view := View{Self: e.Self(), EarlierCommit: e.LastView().Self.CommitIndex}
	view.Answers = collect(e.Ask(ctx, view.Self.Members))
	view.Leader, view.Voters = e.Raft.LeaderID(), e.Raft.Voters()
	for _, id := range view.Voters {
		if e.Members.Running(id) {
			view.Running = append(view.Running, id)
		}
		if voter := e.Members.Get(id); voter.Reachable() && voter.leader == e.Raft.ID {
			view.Following = append(view.Following, id)
		}
	}
	e.lastView.Store(view)
	return view
}

// LastView returns the view of the last round. It is empty before the first.
func (e *Exchange) LastView() View {
	view, _ := e.lastView.Load().(View)
	return view
}

// With returns a copy of the view with a newer answer.
func (v View) With(answer message.NodeInfo) View {
	answers := map[string]message.NodeInfo{}
	maps.Copy(answers, v.Answers)
	answers[answer.ID] = answer
	v.Answers = answers
	return v
}

// MajorityOfOthers reports whether a majority of the voters, without this node, has answered and
// meets a condition.
func (v View) MajorityOfOthers(condition func(message.NodeInfo) bool) bool {
	count := 0
	for id, answer := range v.Answers {
		if slices.Contains(v.Voters, id) && condition(answer) {
			count++
		}
	}
	return count > len(v.Voters)/2
}
