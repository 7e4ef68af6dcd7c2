package live

import (
	"context"
	"maps"
	"slices"
	"time"

	"tally/counter"
	"tally/internal/state/query"
)

// A precondition is what a renewal needs of one counter. The node checks it in its own state before
// each renewal, so an audience that waits for its group to open causes no log entries. Its type must
// be comparable.
type precondition interface {
	// Require names the counter, and the bounds of its value.
	Require() counter.Operation
	// Refusal turns a failure of the precondition into the error that the viewer receives.
	Refusal(failed *counter.Error) *counter.Error
}

// preconditions returns those of the renewal. The first that fails refuses it.
func (r *Renewal) preconditions() (all []precondition) {
	if r.Ban != "" {
		all = append(all, r.Ban)
	}
	if r.Gate != (counter.Gate{}) {
		all = append(all, r.Gate)
	}
	if r.Existing {
		all = append(all, existence{Group: r.Group, Key: r.Counters[0].Key})
	}
	return all
}

// obstacle returns the precondition whose failure err reports, or nil.
func (r *Renewal) obstacle(err *counter.Error) precondition {
	if err == nil {
		return nil
	}
	for _, c := range r.preconditions() {
		if c.Refusal(err).Code == err.Code {
			return c
		}
	}
	return nil
}

// existence is the precondition that a counter exists.
type existence counter.Name

// Require implements precondition.
func (e existence) Require() counter.Operation {
	return counter.Operation{Kind: counter.Require, Group: e.Group, Keys: []string{e.Key}}
}

// Refusal implements precondition.
func (e existence) Refusal(*counter.Error) *counter.Error {
	return counter.Errorf(counter.CounterNotFound, "the counter %q does not exist, and the rule does not let a presence create it; the user is counted as soon as a backend creates it", e.Key)
}

// holds evaluates a precondition on a reading of its counter.
func holds(c precondition, reading *counter.Reading) bool {
	if _, ok := c.(existence); ok {
		return len(reading.Counters) > 0
	}
	require := c.Require()
	value, bounds := reading.Value(require.Keys[0]), require.Bounds
	return (!bounds.HasMin || value >= bounds.Min()) && (!bounds.HasMax || value <= bounds.Max())
}

// evaluate replaces the values in met by whether each precondition holds. If the node cannot read, it
// leaves them as they are.
func (p *presence) evaluate(ctx context.Context, met map[precondition]bool, stale bool) {
	if len(met) == 0 {
		return
	}
	p.mu.Lock()
	backend := p.backend
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()
	for some := range slices.Chunk(slices.Collect(maps.Keys(met)), renewalBatchMax) { // a read blocks the log
		parts := make([]query.Part, len(some))
		for i, c := range some {
			require := c.Require()
			parts[i] = query.Part{Group: require.Group, Keys: require.Keys}
		}
		reply, err := backend.Query(ctx, counter.Caller{}, parts, stale)
		if err != nil {
			return
		}
		for i, c := range some {
			met[c] = holds(c, &reply.Results[i].Reading)
		}
	}
}

// allowed refuses the leases of a batch whose preconditions fail, and returns the others.
func (p *presence) allowed(ctx context.Context, batch []*lease) (allowed []*lease) {
	needs, met, first := make([][]precondition, len(batch)), map[precondition]bool{}, false
	p.mu.Lock()
	for i, l := range batch {
		needs[i], first = l.operation.preconditions(), first || l.written != nil && l.due.IsZero()
		for _, c := range needs[i] {
			met[c] = true // in doubt, the leader decides
		}
	}
	p.mu.Unlock()
	p.evaluate(ctx, met, true)
	if first && slices.Contains(slices.Collect(maps.Values(met)), false) {
		p.evaluate(ctx, met, false) // a viewer's first message reflects every acknowledged write
	}
	for i, l := range batch {
		if at := slices.IndexFunc(needs[i], func(c precondition) bool { return !met[c] }); at >= 0 {
			p.record(batch[i:i+1], time.Now(), nil, needs[i][at].Refusal(new(counter.Error)))
		} else {
			allowed = append(allowed, l)
		}
	}
	return allowed
}

// cleared returns the waiting leases whose obstacles are gone.
func (p *presence) cleared(ctx context.Context, waiting map[precondition][]*lease) (leases []*lease) {
	met := map[precondition]bool{}
	for c := range waiting {
		met[c] = false
	}
	p.evaluate(ctx, met, true)
	for c, some := range waiting {
		if met[c] {
			leases = append(leases, some...)
		}
	}
	return leases
}
