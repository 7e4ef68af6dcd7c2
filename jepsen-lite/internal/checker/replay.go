package checker

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tally/counter"
	"tally/fsm"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/journal"
)

// replay applies the committed log to the model, entry by entry.
type replay struct {
	log     *committedLog
	history *history.History
	result  *Result

	state groups
	ids   ids
	// confirmed has the IDs of confirmed holds.
	confirmed ids
	lapsed    ids                    // see stamp
	rankings  map[string]declaration // by name
	timeMs    int64                  // log time
	level     fsm.Level              // 0 before the first term
	// remembered has the last execution of each request by user and key. The model evicts nothing;
	// table says what nodes may have evicted.
	remembered map[string]*entry
	table      table
	// ahead has the keys that were refused for being ahead, if that refusal is final.
	ahead map[string]bool
	// lateRepeats has the last entry that got already_applied while its key may have been spent. If the
	// key was forgotten instead, the nodes have stored that answer.
	lateRepeats map[string]*entry

	of       map[uint64][]*entry        // entries by the ID of the invocation
	events   map[string][]history.Event // all events of the watched groups
	prefixed map[string][]history.Event // all events of the watched prefixes, in log order
	overdue  overdue
}

// query asks for the state at a revision.
type query struct {
	revision uint64
	answer   func(*replay)
}

// read returns a group as a client reads it now.
func (r *replay) read(name string) group { return r.state[name].at(r.timeMs) }

// watched are the groups and the prefixes that have watchers.
type watched struct{ groups, prefixes []string }

// runReplay applies the log to the model, answers the queries at their revisions, and compares the
// nodes' results with those of the model.
func runReplay(l *committedLog, h *history.History, watched watched, queries []query, result *Result) *replay {
	r := &replay{
		log: l, history: h, result: result,
		state: groups{}, ids: ids{}, confirmed: ids{}, lapsed: ids{}, rankings: map[string]declaration{}, remembered: map[string]*entry{},
		ahead: map[string]bool{}, lateRepeats: map[string]*entry{},
		of: map[uint64][]*entry{}, events: map[string][]history.Event{}, prefixed: map[string][]history.Event{},
	}
	for _, name := range watched.groups {
		r.events[name] = nil
	}
	for _, prefix := range watched.prefixes {
		r.prefixed[prefix] = nil
	}
	slices.SortStableFunc(queries, func(a, b query) int { return int(int64(a.revision - b.revision)) })
	for _, e := range l.entries {
		queries = r.answerBelow(queries, e.index)
		r.apply(e)
	}
	for _, q := range queries {
		q.answer(r)
	}
	return r
}

// answerBelow answers the queries for states before an index.
func (r *replay) answerBelow(queries []query, index uint64) []query {
	for len(queries) > 0 && queries[0].revision < index {
		queries[0].answer(r)
		queries = queries[1:]
	}
	return queries
}

func (r *replay) apply(e *entry) {
	r.timeMs = max(r.timeMs, e.command.TimeMs)
	e.timeMs, e.level = r.timeMs, r.level
	now := stamp{e.index, e.timeMs, r.level, e.command.Mutation.User, r.lapsed}
	switch {
	case e.newCluster:
		r.state = r.state.inNewCluster(e.index)
	case e.command.Type == fsm.TypeLevel, e.command.Type == fsm.TypeTerm && r.level == 0:
		r.level = max(1, r.level, e.command.Level)
	case e.command.Type == fsm.TypeRanking:
		declared := &e.command.Ranking
		r.rankings[declared.Name] = declaration{declared.Prefix, declared.Key}
	case e.command.Type == fsm.TypeExpire:
		r.publish(e, r.state.expire(int(e.command.ExpireMax), now))
	case e.command.Type == fsm.TypeMutation:
		r.mutate(e, now)
	}
	r.checkOverdue(e)
}

func (r *replay) mutate(e *entry, now stamp) {
	m := &e.command.Mutation
	o := r.attribute(e, m)
	runs := m.IdempotencyKey == "" || r.mayExecute(e, m)
	if runs && e.answer.Code == counter.Overloaded && r.hasBacklog(e) && !r.ids.repeats(e.parts, r.timeMs) {
		return // it changes nothing, and its request may run again
	}
	if runs && r.isRefuted(e, now) {
		r.compare(e, nil, revisionMismatch)
		return
	}
	if o != nil {
		r.of[o.ID] = append(r.of[o.ID], e)
	}
	if e.executed = runs; !runs {
		return
	}
	if o != nil && m.Decision != nil {
		e.outcomes, e.code = r.checkDecision(e, &o.Op, now)
	}
	outcomes, code, expired, events := r.change(e.parts, now)
	if m.Decision == nil {
		e.outcomes, e.code = outcomes, code
	}
	r.compare(e, outcomes, code)
	if m.IdempotencyKey != "" {
		r.remembered[rememberedKey(m)] = e
		r.table.executed(e.timeMs)
	}
	r.publish(e, append(expired, events...))
}

// compare checks that the nodes got the result of the model.
func (r *replay) compare(e *entry, outcomes []history.Outcome, code string) {
	if want := answerOf(outcomes, code, e); !sameAnswer(e.answer, want) {
		r.result.violationAt(e.at, "entry %d (request %q): the model returns %s, but %s returned %s", e.index, e.command.Mutation.RequestID, answerText(want), e.node, answerText(e.answer))
	}
}

// attribute returns the invocation of an entry, or nil, and checks that it requested this change.
func (r *replay) attribute(e *entry, m *counter.Mutation) *history.Operation {
	id, err := strconv.ParseUint(m.RequestID, 10, 64)
	if err != nil || id == 0 || id > uint64(len(r.history.Operations)) {
		r.result.violationAt(e.at, "entry %d belongs to request %q, which no client sent", e.index, m.RequestID)
		return nil
	}
	o := &r.history.Operations[id-1]
	if op := &o.Op; !e.isAttemptOf(op) {
		r.result.violationAt(e.at, "entry %d says of request %d %v by %q under key %q; it asked for %v by %q under %q", e.index, id, e.parts, m.User, m.IdempotencyKey, op.Parts, op.User, op.Key)
	}
	return o
}

// isAttemptOf reports whether an entry has the content of a request. The effects of a decision
// depend on the state, so checkDecision compares them.
func (e *entry) isAttemptOf(op *history.Op) bool {
	m := &e.command.Mutation
	return op.User == m.User && op.Key == m.IdempotencyKey && (op.Via != "") == (m.Decision != nil) &&
		(m.Decision != nil || slices.EqualFunc(op.Parts, e.parts, history.Part.Equal))
}

func rememberedKey(m *counter.Mutation) string {
	return m.User + "\x00" + strings.ToLower(m.IdempotencyKey)
}

// mayExecute reports whether the nodes executed a request with an idempotency key, and checks that
// they were allowed to. Nodes may evict keys at any time within the documented limits.
func (r *replay) mayExecute(e *entry, m *counter.Mutation) bool {
	before, known := r.remembered[rememberedKey(m)]
	id, timed := counter.ParseUUIDv7(m.IdempotencyKey)
	switch {
	case e.answer.Replayed:
		if late := r.lateRepeats[rememberedKey(m)]; late != nil && late.index == e.answer.Revision {
			before = late
		}
		if !known {
			r.result.violationAt(e.at, "entry %d replays the request with key %q, which was never executed", e.index, m.IdempotencyKey)
		} else if want := replayedAnswer(before); !sameRequest(before, e) || !sameAnswer(e.answer, want) {
			r.result.violationAt(e.at, "entry %d replays entry %d with %s, which was answered %s", e.index, before.index, answerText(e.answer), answerText(want))
		}
		return false
	case string(e.answer.Code) == keyReused:
		if !known || sameRequest(before, e) {
			r.result.violationAt(e.at, "entry %d was refused with %s, but no other request has the key %q", e.index, keyReused, m.IdempotencyKey)
		}
		return false
	case string(e.answer.Code) == keyExpired:
		if aheadMs := id.TimeMs() - r.timeMs - aheadMaxMs; timed && r.level >= 9 && aheadMs > 0 && aheadMs <= rememberedMaxMs {
			r.ahead[rememberedKey(m)] = true
		}
		if !r.mayHaveExpired(m) {
			r.result.violationAt(e.at, "entry %d was refused with %s for the key %q at log time %d", e.index, keyExpired, m.IdempotencyKey, r.timeMs)
		}
		return false
	case known && timed && string(e.answer.Code) == alreadyApplied && r.table.mayHaveForgotten(id.TimeMs(), r.timeMs):
		r.checkLateRepeat(e)
		return false
	case !timed && string(e.answer.Code) == alreadyApplied && r.mayHaveExpired(m):
		r.lateRepeats[rememberedKey(m)] = e
		r.checkLateRepeat(e)
		return false
	case r.ahead[rememberedKey(m)] && string(e.answer.Code) != alreadyApplied:
		r.result.violationAt(e.at, "the request with key %q is executed by entry %d, after it was refused for being ahead", m.IdempotencyKey, e.index)
	case known && timed:
		r.result.violationAt(e.at, "the request with key %q is executed twice, by entry %d and entry %d", m.IdempotencyKey, before.index, e.index)
	case known && !r.table.mayHaveForgottenUntimed(before, r.timeMs):
		r.result.violationAt(e.at, "the request with key %q is executed twice, by entry %d and entry %d, %d ms later", m.IdempotencyKey, before.index, e.index, r.timeMs-before.timeMs)
	}
	return true
}

// mayHaveExpired reports whether the nodes may refuse the key of a request as expired.
func (r *replay) mayHaveExpired(m *counter.Mutation) bool {
	if id, timed := counter.ParseUUIDv7(m.IdempotencyKey); timed {
		return r.table.mayHaveForgotten(id.TimeMs(), r.timeMs) || id.TimeMs() > r.timeMs+aheadMaxMs || r.ahead[rememberedKey(m)]
	}
	mayBeSpent := func(before *entry) bool {
		return before != nil && r.timeMs-before.timeMs <= spentMaxMs && r.table.mayHaveEvictedUntimed(before, r.timeMs)
	}
	return r.level >= 9 && (mayBeSpent(r.remembered[rememberedKey(m)]) || mayBeSpent(r.lateRepeats[rememberedKey(m)]))
}

func answerOf(outcomes []history.Outcome, code string, e *entry) journal.Line {
	line := journal.Line{Revision: e.index, Code: counter.Code(code)}
	if code != "" {
		return line
	}
	for i, o := range outcomes {
		values := []int64{}
		for _, c := range o.Counters {
			values = append(values, c.Value)
		}
		for _, key := range slices.Sorted(maps.Keys(o.Contributions)) {
			c := o.Contributions[key]
			values = append(values, c.Counter, int64(c.Contributors), c.Value, c.ExpiresMs)
		}
		if e.parts[i].All || slices.Contains([]history.Kind{history.Confirm, history.Release, history.Once, history.Require}, e.parts[i].Kind) {
			values = append(values, int64(o.DeletedCount+o.EndedHolds)) // only one can be set
		}
		line.Values = append(line.Values, values)
		if e.parts[i].Kind == history.Delete && !e.parts[i].All {
			if line.Deleted == nil {
				line.Deleted = make([][]string, len(outcomes))
			}
			line.Deleted[i] = o.Deleted
		}
	}
	return line
}

func replayedAnswer(e *entry) journal.Line {
	line := e.answer
	line.Replayed = true
	if e.command.Mutation.Decision != nil {
		line.Values, line.Deleted = nil, nil // the nodes remember only the reply to the client
	}
	return line
}

// publish records the events of an entry for the watchers.
func (r *replay) publish(e *entry, events []history.Event) {
	for _, event := range events {
		event.Revision, event.TimeMs = e.index, e.timeMs
		if r.level < 10 {
			event.Previous, event.Contribution = nil, nil
		}
		if list, watched := r.events[event.Group]; watched && !isOnceEvent(event) {
			r.events[event.Group] = append(list, event)
		}
		for prefix, list := range r.prefixed {
			if strings.HasPrefix(event.Group, prefix) {
				r.prefixed[prefix] = append(list, event)
			}
		}
	}
}

// readQueries returns a query for each successful read of a group.
func readQueries(h *history.History, result *Result) []query {
	var queries []query
	for i := range h.Operations {
		o := &h.Operations[i]
		if !o.OK() || !o.Op.Kind.IsRead() || o.Op.Parts[0].Rank != nil {
			continue
		}
		queries = append(queries, query{o.Reply.Revision, func(r *replay) {
			g, got, want := r.read(o.Op.Parts[0].Group), o.Reply.Outcomes[0], r.reading(&o.Op.Parts[0])
			if o.Reply.ModRevision != g.modRevision || !got.Equal(want) {
				result.violationAt(timeOf(o), "%s read %v with modRevision %d; at revision %d the state was %v with %d", describe(o), got, o.Reply.ModRevision, o.Reply.Revision, want, g.modRevision)
			}
		}})
	}
	return queries
}

// reading returns what a read must return now.
func (r *replay) reading(part *history.Part) history.Outcome {
	if part.Rank != nil {
		return history.Outcome{Page: r.page(part)}
	}
	g := r.read(part.Group)
	if part.Hold != "" {
		return g.readHold(part, r.timeMs)
	}
	want := history.Outcome{Group: part.Group, Counters: selected(g.counters, part.Keys), Expires: selected(g.expires, part.Keys)}
	if part.Contributor != "" {
		var keys []string
		for _, c := range want.Counters {
			keys = append(keys, c.Key)
		}
		want.Contributions = g.contributions(keys, part.Contributor)
	}
	return want
}

// describe names an operation.
func describe(o *history.Operation) string {
	return fmt.Sprintf("request %d (%v, through %s at %v)", o.ID, o.Op.Parts, o.Op.Node, o.Invoked)
}

// checkAnswers compares the replies to changes with the log, and reports malformed replies.
func (r *replay) checkAnswers() {
	for i := range r.history.Operations {
		o := &r.history.Operations[i]
		if o.Reply.Malformed {
			r.result.violationAt(timeOf(o), "%s got a malformed reply: %s", describe(o), o.Reply.Error)
		}
		if o.Op.Kind.IsRead() {
			continue
		}
		r.checkExecutions(o)
		switch {
		case o.OK():
			r.checkAcknowledged(o)
		case o.Outcome == history.TypeFail:
			r.checkFailed(o)
		}
	}
}

// checkExecutions checks that the log has a request only once. With an idempotency key it may be
// there more often, because nodes repeat it while its outcome is unknown.
func (r *replay) checkExecutions(o *history.Operation) {
	executed := 0
	for _, e := range r.of[o.ID] {
		if e.executed {
			executed++
		}
	}
	entries := len(r.of[o.ID])
	if o.Op.Key != "" && executed > 1 || o.Op.Key == "" && entries > 1 && !r.onlyReads(o) {
		r.result.violationAt(timeOf(o), "%s is in the log %d times and was executed %d times", describe(o), entries, executed)
	}
}

func (r *replay) checkAcknowledged(o *history.Operation) {
	e := r.log.at[o.Reply.Revision]
	switch {
	case e == nil:
		r.result.violationAt(timeOf(o), "%s was acknowledged at revision %d, but the log has no such entry: it is lost", describe(o), o.Reply.Revision)
	case !r.isOf(e, o):
		r.result.violationAt(timeOf(o), "%s was acknowledged at revision %d, but the log has request %q there: it is lost", describe(o), o.Reply.Revision, e.command.Mutation.RequestID)
	case !e.executed || e.answer.Code != "" || e.code != "":
		r.result.violationAt(timeOf(o), "%s was acknowledged at revision %d, but was not executed there: %s", describe(o), o.Reply.Revision, answerText(e.answer))
	case !o.Reply.Replayed && e.command.Mutation.RequestID != strconv.FormatUint(o.ID, 10):
		r.result.violationAt(timeOf(o), "%s got the result of request %q at revision %d without being marked as replayed", describe(o), e.command.Mutation.RequestID, o.Reply.Revision)
	case !slices.EqualFunc(o.Reply.Outcomes, e.outcomes, history.Outcome.Equal):
		r.result.violationAt(timeOf(o), "%s got %v; at revision %d the result was %v", describe(o), o.Reply.Outcomes, o.Reply.Revision, e.outcomes)
	}
}

// isOf reports whether an entry belongs to this request or to another attempt of it.
func (r *replay) isOf(e *entry, o *history.Operation) bool {
	m := &e.command.Mutation
	if o.Op.Key == "" {
		return m.RequestID == strconv.FormatUint(o.ID, 10)
	}
	return e.isAttemptOf(&o.Op)
}

// decided reports whether a code is a refusal by the state machine, which is in the log.
func decided(code string) bool {
	return slices.Contains([]string{outOfRange, outOfBounds, tooManyCounters, revisionMismatch, holdNotFound, counterNotFound, alreadyApplied, conditionFailed, holdConfirmed, counterInUse, invalidRequest}, code)
}

// checkFailed checks that a request that failed has changed nothing.
func (r *replay) checkFailed(o *history.Operation) {
	code := o.Reply.Code
	if decided(code) && (o.Reply.Revision != 0 || o.Reply.NoRevision) {
		e := r.log.at[o.Reply.Revision]
		if e == nil || !r.isOf(e, o) || e.code != code {
			r.result.violationAt(timeOf(o), "%s was refused with %s at revision %d, but the log has no such refusal there", describe(o), code, o.Reply.Revision)
		} else if !slices.EqualFunc(o.Reply.Outcomes, e.outcomes, history.Outcome.Equal) {
			r.result.violationAt(timeOf(o), "%s was refused with %s because of %v; at revision %d it was %v", describe(o), code, o.Reply.Outcomes, o.Reply.Revision, e.outcomes)
		}
		return
	}
	if o.Reply.Status != 0 && r.onlyReads(o) {
		return // the node has refused a later attempt
	}
	for _, e := range r.of[o.ID] {
		if e.executed || code != keyReused && code != keyExpired {
			r.result.violationAt(timeOf(o), "%s failed (%s %s), but is in the log at %d", describe(o), code, o.Reply.Error, e.index)
		}
	}
}
