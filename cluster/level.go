package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/peer"
)

// levelDelay is how long the leader waits to activate a higher cluster level after all members
// support it. Until then, any member can be downgraded.
const levelDelay = 10 * time.Minute

// ChangeLevel raises the cluster level to the highest that all members support, without waiting for
// levelDelay. If hold is true, it instead freezes the level until it is called with hold false.
func (n *Node) ChangeLevel(ctx context.Context, hold bool) (counter.Cluster, error) {
	action := actionRaiseLevel
	if hold {
		action = actionHoldLevel
	}
	return n.changeMembership(ctx, membershipRequest{Action: action})
}

// checkLevel refuses a mutation that needs a higher level than the active one. Older builds cannot
// apply it, so it must not get into the log. A level that this node has applied is committed, so no
// leader has to check the mutation again.
func (n *Node) checkLevel(ctx context.Context, m *counter.Mutation) *counter.Error {
	needed := fsm.LevelOf(m)
	if active, _ := n.machine.ActiveLevel(); needed <= active {
		return nil
	}
	if _, err := n.waitLinearizable(ctx, counter.Caller{}); err != nil { // this node may be behind
		return err
	}
	active, _ := n.machine.ActiveLevel()
	if needed <= active {
		return nil
	}
	return counter.Errorf(counter.UpgradeNeeded, "this needs cluster level %d, and the cluster uses level %d; nothing was changed; upgrade all nodes, then run: tally cluster level raise", needed, active)
}

// admitLevel returns an error if the peer's build does not support the active cluster level.
func (i *identity) admitLevel(hello peer.Hello) error {
	if active := i.level(); hello.HighestLevel < active {
		return fmt.Errorf("%s knows cluster levels up to %d, and the cluster uses level %d; upgrade %s first", hello.NodeID, hello.HighestLevel, active, hello.NodeID)
	}
	return nil
}

// commonLevel returns the highest level that all members support. The error lists the members that
// prevent a raise because they are unreachable or not upgraded. It is nil if no member knows a level
// above the active one.
func (m *membership) commonLevel(reachable func(id string) bool) (fsm.Level, *counter.Error) {
	active, _ := m.raft.machine.ActiveLevel()
	common := m.raft.machine.HighestLevel()
	highest := common
	var older, missing []string
	if common == active {
		older = append(older, m.config.NodeID)
	}
	for _, server := range m.raft.servers() {
		id := string(server.ID)
		if id == m.config.NodeID {
			continue
		}
		known := fsm.Level(m.exchange.members.get(id).highestLevel)
		highest = max(highest, known)
		switch {
		case !reachable(id):
			missing = append(missing, id)
		case known <= active:
			older = append(older, id)
		default:
			common = min(common, known)
		}
	}
	switch {
	case highest == active: // no upgrade is in progress
		return active, nil
	case len(missing) > 0:
		return active, counter.Errorf(counter.InvalidRequest, "%s must answer before the level can rise; start it", strings.Join(missing, " and "))
	case len(older) > 0:
		return active, counter.Errorf(counter.InvalidRequest, "%s must know a higher level than %d first; upgrade it", strings.Join(older, " and "), active)
	}
	return common, nil
}

// raiseLevel is the leader's part of ChangeLevel. The leader serves one membership request at a
// time, so no member that lacks the new level can be added meanwhile.
func (m *membership) raiseLevel(ctx context.Context) *counter.Error {
	// Ask the members now. One that answered a second ago may have stopped for a downgrade.
	askCtx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	answers := m.exchange.askAll(askCtx)
	level, err := m.commonLevel(func(id string) bool { _, ok := answers[id]; return ok })
	if err != nil {
		return err
	}
	if active, held := m.raft.machine.ActiveLevel(); level == active && !held {
		return nil
	}
	return m.proposer.proposeCommand(ctx, &fsm.Command{Type: fsm.TypeLevel, Level: level}, false)
}

func (m *membership) holdLevel(ctx context.Context) *counter.Error {
	active, _ := m.raft.machine.ActiveLevel()
	return m.proposer.proposeCommand(ctx, &fsm.Command{Type: fsm.TypeLevel, Level: active, Held: true}, false)
}

// levelTimer raises the cluster level once all members have supported a higher level for
// levelDelay.
type levelTimer struct {
	membership *membership
	level      fsm.Level // the higher level that all members support
	since      time.Time // when that support was first seen; zero if no raise is pending
}

// check raises the level if levelDelay has passed. It is called about once a second.
func (t *levelTimer) check(ctx context.Context) {
	m := t.membership
	active, held := m.raft.machine.ActiveLevel()
	level, err := m.commonLevel(func(id string) bool { return m.exchange.members.get(id).reachable() })
	if !m.raft.ready() || held || err != nil || level == active {
		t.since = time.Time{}
		return
	}
	if t.since.IsZero() || level != t.level {
		t.level, t.since = level, time.Now()
		m.logger.Info("all members know a higher level", "level", level, "active", active, "raised in", levelDelay)
	}
	if time.Since(t.since) < levelDelay {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.config.RequestTimeout)
	defer cancel()
	// An operator may hold the level while this request is queued. In that case
	// actionRaiseUnheldLevel does nothing.
	if err := m.serve(ctx, membershipRequest{Action: actionRaiseUnheldLevel}); err != nil {
		m.logger.Warn("cannot raise the level", "level", level, "error", err)
	}
}
