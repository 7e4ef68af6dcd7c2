package cluster

import (
	"cmp"
	"context"
	"io"

	"tally/counter"
	"tally/internal/overload/admission"
	"tally/internal/state/query"
)

// Read returns counters of a group, or all of them if keys is nil. Unless stale is set,
// the read is linearizable: it shows every change that was acknowledged anywhere before
// Read was called. All errors are definite.
func (n *Node) Read(ctx context.Context, caller counter.Caller, group string, keys []string, stale bool) (counter.Reading, error) {
	quota, refusal := n.admitRead(ctx, caller, stale)
	if refusal != nil {
		return counter.Reading{}, refusal
	}
	reading := n.machine.Read(group, keys)
	reading.Quota = quota
	return reading, nil
}

// ReadGroups is like Read for several groups. It reads them at one revision and counts as one call.
func (n *Node) ReadGroups(ctx context.Context, caller counter.Caller, groups, keys []string, stale bool) ([]counter.Reading, error) {
	if _, refusal := n.admitRead(ctx, caller, stale); refusal != nil {
		return nil, refusal
	}
	return n.machine.ReadGroups(groups, keys), nil
}

// Query is like Read for the parts of a query. It reads them at one revision and counts as one call.
func (n *Node) Query(ctx context.Context, caller counter.Caller, parts []query.Part, stale bool) (query.Reply, error) {
	quota, refusal := n.admitRead(ctx, caller, stale)
	if refusal != nil {
		return query.Reply{}, refusal
	}
	reply := n.machine.Query(parts)
	reply.Quota = quota
	return reply, nil
}

// RankingStamps returns fsm.Machine.RankingStamps of this node.
func (n *Node) RankingStamps() query.Stamps { return n.machine.RankingStamps() }

// List returns up to limit groups, ordered by ID. Their IDs begin with prefix and are greater than
// after. Their counters are included if counters is true. The read is linearizable and not
// rate-limited.
func (n *Node) List(ctx context.Context, prefix, after string, limit int, counters bool) (counter.GroupPage, error) {
	if _, err := n.admitRead(ctx, counter.Caller{}, false); err != nil {
		return counter.GroupPage{}, err
	}
	return n.machine.List(prefix, after, limit, counters), nil
}

// Holds returns up to limit holds of a group. after is the cursor of the previous page, or "" for
// the first page. The read is linearizable.
func (n *Node) Holds(ctx context.Context, caller counter.Caller, group, after string, limit int) (counter.HoldPage, error) {
	quota, err := n.admitRead(ctx, caller, false)
	if err != nil {
		return counter.HoldPage{}, err
	}
	page := n.machine.Holds(group, after, limit)
	page.Quota = quota
	return page, nil
}

// admitRead counts a read against the call limit, and waits until the local state is recent enough
// to serve the read. Close waits for it. The rest of a read needs only the state machine, which
// serves reads even after Close.
func (n *Node) admitRead(ctx context.Context, caller counter.Caller, stale bool) (*counter.Quota, *counter.Error) {
	n.reading.Add(1)
	defer n.reading.Add(-1)
	if n.membership.Refuse() != nil {
		// As a write does, the read outlasts the short check of a restored node that finds no old node.
		refusal := n.leadership.Retry(ctx, false, nil, n.membership.Refuse)
		admission.Resume(ctx)
		if refusal != nil {
			return nil, refusal
		}
	}
	if !stale {
		quota, refusal := n.readIndexes.WaitLinearizable(ctx, caller)
		return quota, cmp.Or(refusal, n.membership.Refuse()) // the cluster may have been found replaced meanwhile
	}
	if err := n.checkHasState(); err != nil {
		return nil, err
	}
	if n.raft.LeaderID() == "" && n.Removed() { // its values would never change again
		return nil, counter.Errorf(counter.NoLeader, "%s was removed from the cluster; ask another node", n.config.NodeID)
	}
	return n.limits.AdmitRead(n.limits.StaleReads, caller)
}

// checkHasState returns no_leader if the node has applied nothing, such as after a restart without
// a snapshot or a leader. A stale read or a backup would otherwise say that no counter exists.
func (n *Node) checkHasState() *counter.Error {
	if n.machine.ClusterID() == "" {
		return counter.Errorf(counter.NoLeader, "%s has not applied any data of its cluster; ask another node", n.config.NodeID)
	}
	return nil
}

// Backup returns a function that writes the state of this node, as fsm.Machine.Backup does. Unless
// stale is set, the state has every change that was acknowledged anywhere before Backup was called.
// The function fails when the node closes, so that a slow reader does not delay Close.
func (n *Node) Backup(ctx context.Context, stale bool) (write func(io.Writer) error, err error) {
	if !stale { // a stale backup also rescues the data of a removed node
		if _, err := n.admitRead(ctx, counter.Caller{}, false); err != nil {
			return nil, err
		}
	}
	if err := n.checkHasState(); err != nil {
		return nil, err
	}
	return func(to io.Writer) error { return n.machine.Backup(untilDone{n.raft.Tasks.Ctx, to}) }, nil
}

// untilDone is a writer that fails once the context has ended.
type untilDone struct {
	ctx context.Context
	to  io.Writer
}

// Write implements io.Writer.
func (w untilDone) Write(p []byte) (int, error) {
	if err := context.Cause(w.ctx); err != nil {
		return 0, err
	}
	return w.to.Write(p)
}
