package fsm

import (
	"iter"
	"strings"
	"sync"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
	"tally/internal/state/quota"
)

// state is a pure function of the applied commands. It is guarded by Machine.mu.
type state struct {
	header
	groups      *groups.Store
	idempotency *idempotency
	rankings    rankings
	ids         ids

	holds, contributions ledger
	contributorsMax      int // counter.ContributorsMax except in tests

	// totals is derived, and neither in snapshots nor in the hash. It is nil until setQuotas.
	totals    *quota.Totals
	hasQuotas bool // the rules of totals are not empty

	scratch scratch
}

// header holds the small fields of the state, which a snapshot copies by value.
type header struct {
	appliedIndex uint64 // index of the last applied command or configuration
	appliedTerm  uint64 // Raft term of the entry at appliedIndex
	timeMs       int64  // log time, Unix milliseconds; never goes back
	termCommand  uint64 // Raft term of the last term command
	clusterID    string
	level        Level // active cluster level, at least 1
	levelHeld    bool
	members      members
	membersHash  uint64 // sum of memberHash over all members
	epochs       epochs // empty before epochLevel
}

// Applied is the state machine's answer to a command: Err if it is not nil, else Result.
type Applied struct {
	Result counter.Result
	// Err is the reason why the command was refused, and is identical on every node. Its Revision
	// is the index of the entry that was refused. For a retry this is the entry of the first
	// attempt.
	Err *counter.Error
}

// replayed reports whether this repeats the answer to an earlier attempt.
func (a *Applied) replayed() bool {
	return a.Result.Replayed || a.Err != nil && a.Err.Replayed
}

func newState(limits idempotencyLimits) *state {
	return &state{level: 1, groups: groups.NewStore(), idempotency: newIdempotency(limits), ids: newIDs(),
		holds: newLedger(false), contributions: newLedger(true), contributorsMax: counter.ContributorsMax}
}

// advance sets the applied index. Call it before applying the entry.
func (s *state) advance(index, term uint64) { s.appliedIndex, s.appliedTerm = index, term }

// apply applies c at the current applied index. If events is not nil, apply appends the resulting
// events to it.
func (s *state) apply(c *Command, events *[]counter.Event) *Applied {
	// Log time never goes back, even if a new leader's clock is behind the old leader's.
	s.timeMs = max(s.timeMs, c.TimeMs)
	s.idempotency.evictAged(s.timeMs, s.level)
	applied := s.applyCommand(c, events)
	s.keepChanges(nil)
	s.dropExpiredRanks()
	return applied
}

func (s *state) applyCommand(c *Command, events *[]counter.Event) *Applied {
	switch c.Type {
	case TypeTerm:
		return s.answer(s.beginTerm(c.ClusterID, c.Level))
	case TypeMember:
		return s.answer(s.pin(c.Member))
	case TypeLevel:
		s.setLevel(c.Level, c.Held)
		return s.answer(nil)
	case TypeExpire:
		s.expire(c.ExpireMax, events)
		return s.answer(nil)
	case TypeRanking:
		refusal := s.rankings.declare(c.Ranking)
		s.buildRankings() // so that a small one is ready at once
		return s.answer(refusal)
	}
	// The leader has validated the mutation. Do not check names and lengths again here: those
	// limits may differ between builds, and all nodes must reach the same result.
	m := &c.Mutation
	if m.IdempotencyKey != "" {
		return s.mutateOnce(m, events)
	}
	if err := s.backlog(m, s.timeMs); err != nil {
		return &Applied{Err: err}
	}
	if m.Decision != nil {
		return s.decide(m, events)
	}
	outcomes, refusal := s.mutate(m, events)
	return s.answerMutation(m, outcomes, refusal)
}

// mutateOnce applies a mutation with an idempotency key unless an earlier attempt was
// completed, or may have been.
func (s *state) mutateOnce(m *counter.Mutation, events *[]counter.Event) *Applied {
	f := s.fingerprint(m, &s.scratch.bytes)
	if earlier := s.recall(&f, m); earlier != nil {
		return s.unlessRepeated(m, earlier)
	}
	if s.idempotency.isAhead(&f, s.timeMs) {
		return s.unlessRepeated(m, s.refuseAhead(&f, m))
	}
	if !f.timed {
		if err := s.checkSpendable(m); err != nil {
			return s.unlessRepeated(m, &Applied{Err: err})
		}
	}
	if err := s.backlog(m, s.timeMs); err != nil {
		return &Applied{Err: err}
	}
	if m.Decision != nil {
		return s.decideOnce(&f, m, events)
	}
	outcomes, refusal := s.mutate(m, events)
	e := entry{revision: s.appliedIndex, refused: refusal != nil}
	if e.refused {
		e.result, e.expires = refusal.append(s.scratch.bytes[:0]), refusal.expiresMs != 0
	} else {
		e.result = appendOutcomes(s.scratch.bytes[:0], m, outcomes)
		e.result, e.expires = appendExpiries(e.result, outcomes)
	}
	s.idempotency.remember(&f, s.timeMs, s.level, e)
	s.scratch.bytes = e.result[:0]
	return s.answerMutation(m, outcomes, refusal)
}

// unlessRepeated replaces the refusal of an idempotency key by AlreadyApplied, if that applies too.
// The ID still tells the sender that the change was made when the key no longer can.
func (s *state) unlessRepeated(m *counter.Mutation, answer *Applied) *Applied {
	if answer.replayed() {
		return answer
	}
	if refusal := s.repeated(m); refusal != nil {
		return s.answerMutation(m, nil, refusal)
	}
	return answer
}

// recall returns the result for a request whose key is in the idempotency table, too old or spent.
// Such a request must not be applied. For any other request, recall returns nil. It does not modify
// the state.
func (s *state) recall(f *fingerprint, m *counter.Mutation) *Applied {
	switch e, found := s.idempotency.find(f); {
	case found && e.request == f.request && m.Decision != nil:
		return e.replayDecision()
	case found && e.request == f.request:
		return e.replay(m)
	case found:
		return s.answer(reused(s.timeMs))
	case s.idempotency.isExpired(f, s.timeMs):
		return s.answer(expired(f.timeMs, s.idempotency.watermarkAt(s.timeMs), s.timeMs))
	case s.idempotency.isSpent(f, s.timeMs):
		return s.answer(spentRefusal(f, s.timeMs))
	}
	return nil
}

// answerMutation returns the answer to a mutation that is not a retry.
func (s *state) answerMutation(m *counter.Mutation, outcomes []counter.Outcome, refusal *refusal) *Applied {
	if refusal != nil {
		return s.answer(refusal.explain(m))
	}
	applied := &s.scratch.results.answers.take(1)[0]
	applied.Result = counter.Result{Revision: s.appliedIndex, Outcomes: outcomes}
	return applied
}

// answer wraps err, which may be nil, in an Applied with the current revision.
func (s *state) answer(err *counter.Error) *Applied {
	if err != nil {
		err.Revision = s.appliedIndex
		return &Applied{Err: err}
	}
	return &Applied{Result: counter.Result{Revision: s.appliedIndex}}
}

// beginTerm stores the leader's term. A cluster's first term command also sets the cluster ID and
// level.
func (s *state) beginTerm(clusterID string, level Level) *counter.Error {
	if len(clusterID) > IdentityBytesMax {
		return counter.Errorf(counter.InvalidRequest, "the cluster ID has %d bytes; at most %d are allowed", len(clusterID), IdentityBytesMax)
	}
	s.termCommand = s.appliedTerm
	if s.clusterID == "" {
		s.clusterID = strings.Clone(clusterID)
		s.level = max(s.level, level)
	}
	return nil
}

// pin validates m and records it in the list of members.
func (s *state) pin(m Member) *counter.Error {
	if err := m.check(); err != nil {
		return err
	}
	list, err := s.members.pin(Member{ID: strings.Clone(m.ID), Incarnation: strings.Clone(m.Incarnation), Removed: m.Removed})
	if err != nil {
		return err
	}
	s.setMembers(list)
	return nil
}

func (s *state) setMembers(list members) {
	s.members, s.membersHash = list, 0
	for _, m := range list {
		s.membersHash += memberHash(m)
	}
}

// put replaces a group, or removes it if g does not exist. All changes to groups go through put,
// which keeps the rankings and the totals of quotas up to date.
func (s *state) put(name groups.Name, old, g groups.Group) {
	if s.hasQuotas {
		s.chargeGroup(name.ID, old, g)
	}
	s.groups.Put(name, old, g)
	s.rankings.update(name.ID, old, g)
}

// bytes estimates how much memory the counters, holds, contributions, rankings and IDs take. It
// differs a little between nodes, and no decision of the state machine depends on it.
func (s *state) bytes() int64 {
	return s.groups.Bytes() + s.holds.bytes() + s.contributions.bytes() + s.rankings.bytes() + s.ids.entries.Bytes()
}

// hasAll reports whether m can be applied without creating a counter, a hold, a contribution or an ID.
func (s *state) hasAll(m *counter.Mutation, timeMs int64) bool {
	if s.repeatedAt(m, max(timeMs, s.timeMs)) != nil {
		return true // its sender must learn that, also when the memory is full
	}
	for i := range m.Operations {
		o := &m.Operations[i]
		if o.Kind == counter.Once {
			return false
		}
		if len(o.Counters) == 0 || o.Expiry.Existing || o.Kind == counter.Confirm || o.Kind == counter.Require {
			continue
		}
		g := s.groups.Get(groups.NameOf(o.Group))
		for _, c := range o.Counters {
			n := counter.Name{Group: o.Group, Key: c.Key}
			_, found := g.Cell(c.Key)
			switch {
			case o.Kind.Info().Contributes:
				found = c.Value == 0 || s.contributions.get(n, o.Contributor).exists
			case o.Hold != "":
				found = s.holds.get(n, o.Hold).exists || s.checkConfirmed(o, max(timeMs, s.timeMs)) != nil // that is refused
			case o.Existing:
				found = true // it is refused otherwise
			}
			if !found {
				return false
			}
		}
	}
	return true
}

// stateView is the whole state at one moment.
type stateView struct {
	header               header
	groups               *groups.View
	requests             iter.Seq2[[]byte, []byte]
	requestCount         int
	spent                *sorted.Map
	holds, contributions *sorted.Map
	ids                  *sorted.Map
	rankings             []counter.Ranking
	watermark            int64 // eviction watermark of the idempotency table
	hash                 uint64
}

// freeze returns the whole state as it is now. It copies only one pointer for each chunk. The view
// takes lock to read groups. Call thaw exactly once when the view is no longer needed.
func (s *state) freeze(lock sync.Locker) *stateView {
	return &stateView{
		header:        s.header,
		groups:        s.groups.Freeze(s.appliedIndex, lock),
		requests:      s.idempotency.freeze(),
		requestCount:  s.idempotency.len(),
		spent:         s.idempotency.spent.Freeze(),
		holds:         s.holds.shares.Freeze(),
		contributions: s.contributions.shares.Freeze(),
		ids:           s.ids.entries.Freeze(),
		rankings:      s.rankings.declarations(),
		watermark:     s.idempotency.watermark,
		hash:          s.hash(),
	}
}

// thaw releases a view.
func (s *state) thaw(v *stateView) { s.groups.Thaw(v.groups) }
