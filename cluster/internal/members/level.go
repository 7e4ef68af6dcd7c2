package members

import (
	"context"
	"strings"
	"time"

	"tally/counter"
	"tally/fsm"
)

// levelDelay is how long the leader waits to activate a higher cluster level after all members
// support it. Until then, any member can be downgraded.
const levelDelay = 10 * time.Minute

// commonLevel returns the highest level that all members support. The error lists the members that
// prevent a raise because they are unreachable or not upgraded. It is nil if no member knows a level
// above the active one.
func (m *Membership) commonLevel(reachable func(id string) bool) (fsm.Level, *counter.Error) {
	active, _ := m.Raft.Machine.ActiveLevel()
	common := m.Raft.Machine.HighestLevel()
	highest := common
	var older, missing []string
	if common == active {
		older = append(older, m.Raft.ID)
	}
	for _, server := range m.Raft.Servers() {
		id := string(server.ID)
		if id == m.Raft.ID {
			continue
		}
		known := fsm.Level(m.Members.Get(id).HighestLevel)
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
		return active, counter.Errorf(counter.InvalidRequest, "the level cannot rise above %d until you have upgraded %s", active, strings.Join(older, " and "))
	}
	return common, nil
}

// raiseLevel is the leader's part of ChangeLevel. The leader serves one membership request at a
// time, so no member that lacks the new level can be added meanwhile.
func (m *Membership) raiseLevel(ctx context.Context) *counter.Error {
	// Ask the members now. One that answered a second ago may have stopped for a downgrade.
	answers := m.Exchange.AskAll(ctx)
	level, err := m.commonLevel(func(id string) bool { _, ok := answers[id]; return ok })
	if err != nil {
		return err
	}
	if active, held := m.Raft.Machine.ActiveLevel(); level == active && !held {
		return nil
	}
	return m.Proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeLevel, Level: level}, false)
}

func (m *Membership) holdLevel(ctx context.Context) *counter.Error {
	active, _ := m.Raft.Machine.ActiveLevel()
	return m.Proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeLevel, Level: active, Held: true}, false)
}

// raiseLevelIfDue raises the cluster level once all members have supported a higher level for
// levelDelay. It is called about once a second.
func (m *Membership) raiseLevelIfDue(ctx context.Context) {
	active, held := m.Raft.Machine.ActiveLevel()
	level, err := m.commonLevel(func(id string) bool { return m.Members.Get(id).Reachable() })
	if !m.Raft.Ready() || held || err != nil || level == active {
		m.pendingSince = time.Time{}
		return
	}
	if m.pendingSince.IsZero() || level != m.pendingLevel {
		m.pendingLevel, m.pendingSince = level, time.Now()
		m.Logger.Info("all members support a higher cluster level, so the leader will raise the level; after that, nodes cannot be downgraded to a version that lacks it", "level", level, "active", active, "raised in", levelDelay)
	}
	if time.Since(m.pendingSince) < levelDelay {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.RequestTimeout)
	defer cancel()
	// An operator may hold the level while this request is queued. In that case
	// actionRaiseUnheldLevel does nothing.
	if err := m.Serve(ctx, Request{Action: actionRaiseUnheldLevel}); err != nil {
		m.Logger.Warn("cannot raise the cluster level; trying again; if this repeats, check with tally status that all members answer", "level", level, "error", err)
	}
}
