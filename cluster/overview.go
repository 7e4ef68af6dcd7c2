package cluster

import (
	"context"
	"encoding/json"
	"sync"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
	"tally/counter"
	"tally/internal/replication/peer"
)

// Overview asks every member for its report, and returns all of an overview except its activity. It
// leaves out members that do not answer within half a second, or do not know the question. A
// caller appears once for each member that reports it.
func (n *Node) Overview(ctx context.Context) counter.Overview {
	ctx, cancel := context.WithTimeout(ctx, n.raft.Deadlines.Status())
	defer cancel()
	overview := counter.Overview{Nodes: map[string]counter.NodeReport{}}
	var mu sync.Mutex
	add := func(id string, report message.Report) {
		mu.Lock()
		defer mu.Unlock()
		overview.Nodes[id] = report.Node
		overview.Callers = append(overview.Callers, report.Callers...)
		overview.Elections = status.MergeElections(overview.Elections, report.Elections)
	}
	var asked sync.WaitGroup
	for _, id := range n.raft.MemberIDs() {
		if id == n.config.NodeID {
			continue
		}
		asked.Go(func() {
			var report message.Report
			if reply, err := n.port.Call(ctx, id, message.MethodReport, nil); err == nil && json.Unmarshal(reply, &report) == nil {
				add(id, report)
			}
		})
	}
	add(n.config.NodeID, n.report())
	asked.Wait()
	return overview
}

func (n *Node) handleReport(call *peer.Call) {
	// The connection's goroutine must not wait, because proposals and reads share it.
	n.raft.Tasks.Start(func() { call.Reply(message.ToJSON(n.report())) })
}

func (n *Node) report() message.Report {
	report := message.Report{Elections: n.elections.List()}
	if n.config.Report != nil {
		report.Node = n.config.Report()
	}
	n.addSymptoms(&report.Node.Symptoms)
	n.addQuotas(&report.Node.Symptoms)
	report.Node.Symptoms.LogTimeAheadSeconds = n.logTimeAhead().Seconds()
	report.Node.VoterRoundTripSeconds = n.members.VoterRoundTrip().Seconds()
	report.Node.SyncSeconds = n.speed.Get().Sync.Seconds()
	report.Node.HeartbeatTimeoutSeconds = n.config.HeartbeatTimeout.Seconds()
	report.Node.LeaderLeaseTimeoutSeconds = n.config.LeaderLeaseTimeout.Seconds()
	if n.config.Callers != nil {
		report.Callers = n.config.Callers()
	}
	return report
}

// observeLeader records the leader that this node knows, if it is a new one.
func (n *Node) observeLeader() {
	// Raft forgets its leader before it changes the term, so this leader belongs to this term.
	if term, leader := n.raft.CurrentTerm(), n.raft.LeaderID(); term == n.raft.CurrentTerm() {
		n.elections.Observe(counter.Election{Term: term, Leader: leader, Time: n.Now().UTC()}, n.config.NodeID)
		lost := n.exchange.StepDowns.Observe(term, leader == n.config.NodeID)
		if lost {
			n.metrics.stepDowns.Inc()
		}
	}
}
