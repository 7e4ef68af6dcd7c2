package live

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/counter"
)

const (
	// renewalsPerTTL lets a contribution survive a renewal that fails.
	renewalsPerTTL = 3
	// scanInterval is how often the node looks for contributions to renew.
	scanInterval = 200 * time.Millisecond
	// linger is how long a presence is remembered after its last stream. A client that polls again
	// within that time costs no change.
	linger = 2 * time.Second
	// renewalBatchMax is how many contributions one log entry renews.
	renewalBatchMax = 250
	// renewalsInFlightMax is how many such entries share a round trip to the leader.
	renewalsInFlightMax = 8
	renewalTimeout      = 2 * time.Second
)

type presenceID struct {
	contributionID
	askedMs int64 // the ttl that the holders have asked for
}

// A Renewal is the write that keeps a user present.
type Renewal struct {
	// Operation sets a contribution to one counter, with a duration as its expiry.
	counter.Operation
	// Gate must be open for the write, unless it is the zero value.
	Gate counter.Gate
	// Ban must not hold for the write, unless it is "". Only the node checks it, because a precondition in
	// the log would take one entry for each viewer. A renewal that slips through still expires.
	Ban counter.Ban
}

// A lease is a contribution that the node renews. All fields after written are guarded by
// presence.mu.
type lease struct {
	sponsor Sponsor       // of its first holder
	ttlMs   int64         // longer than the holders have asked for if the sponsor's address was crowded
	written chan struct{} // closed after the first attempt

	operation Renewal
	holders   map[*Presence]struct{}
	due       time.Time // of the next renewal; zero before the first attempt
	left      time.Time // when the last holder left
	leaving   bool      // the next scan shortens the contribution to that holder's stay
	stay      Stay
	obstacle  precondition   // unless nil, the next renewal comes as soon as it holds
	asked     bool           // a holder has arrived since due; a long poll may end before the next scan
	refusal   *counter.Error // of the last attempt
	noRoom    bool           // the state was full for it; only run and its batches use it
}

// presence renews the contributions of the viewers of this node, and shortens those of the viewers
// who have left.
type presence struct {
	work   chan struct{} // holds a value when fresh may have elements
	losses losses

	mu      sync.Mutex
	backend Backend
	leases  map[presenceID]*lease
	fresh   []*lease // not attempted yet
	charges charges
}

func (p *presence) init() {
	p.work, p.leases, p.charges = make(chan struct{}, 1), map[presenceID]*lease{}, newCharges()
}

func (e *Engine) countLeases() (count float64) {
	for class := range e.presence {
		p := &e.presence[class]
		p.mu.Lock()
		count += float64(len(p.leases))
		p.mu.Unlock()
	}
	return count
}

// A Holder is the client of a Presence. Its methods are called on other goroutines, and must not block.
type Holder interface {
	// Connected is asked before each renewal.
	Connected() bool
	// Counted is called when a renewal has ended a refusal.
	Counted()
}

// Presence keeps a contribution alive until it is closed.
type Presence struct {
	all    *presence
	lease  *lease
	holder Holder
}

// Present starts to keep a contribution alive. The caller must close the presence.
func (e *Engine) Present(backend Backend, sponsor Sponsor, o *Renewal, holder Holder) (*Presence, *counter.Error) {
	p := &e.presence[sponsor.Class]
	id := presenceID{contributionID{counter.Name{Group: o.Group, Key: o.Counters[0].Key}, o.Contributor}, o.Expiry.Ms}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.leases[id]
	if l == nil {
		ttlMs, err := p.charges.add(sponsor, id.askedMs)
		if err != nil {
			return nil, err
		}
		l = &lease{sponsor: sponsor, ttlMs: ttlMs, left: time.Now(), written: make(chan struct{}), holders: map[*Presence]struct{}{}}
		p.leases[id], p.fresh = l, append(p.fresh, l)
		p.losses.wanted.Store(true)
		signal(p.work)
	}
	one := &Presence{all: p, lease: l, holder: holder}
	p.backend, l.operation, l.holders[one] = backend, *o, struct{}{}
	l.operation.Expiry.Ms, l.leaving = l.ttlMs, false
	l.asked = l.obstacle != nil || !time.Now().Before(l.due)
	return one, nil
}

// TTLMs returns the ttl of the contribution. It is longer than the operation's if the sponsor's address
// has used up its allowance of renewals.
func (one *Presence) TTLMs() int64 { return one.lease.ttlMs }

// Wait waits for the first attempt to set the contribution, or until ctx ends.
func (one *Presence) Wait(ctx context.Context) {
	select {
	case <-one.lease.written:
	case <-ctx.Done():
	}
}

// Refusal returns the error of the latest attempt. Attempts continue after any error.
func (one *Presence) Refusal() *counter.Error {
	one.all.mu.Lock()
	defer one.all.mu.Unlock()
	return one.lease.refusal
}

// Close ends the presence. Unless another presence on any node has the contribution, it expires after
// the stay.
func (one *Presence) Close(stay Stay) {
	one.all.mu.Lock()
	defer one.all.mu.Unlock()
	delete(one.lease.holders, one)
	one.lease.stay, one.lease.leaving = stay, len(one.lease.holders) == 0 && stay.shortens(one.lease.ttlMs)
	if one.lease.refusal == nil { // otherwise clients that keep asking would keep the refusal
		one.lease.left = time.Now()
	}
}

// run sets, renews and shortens contributions until ctx ends. Those that arrive during a batch form
// the next.
func (p *presence) run(ctx context.Context, mayShorten func() bool) {
	var scan <-chan time.Time // nil while there are no leases
	var scanned, stalled time.Time
	for {
		select {
		case <-p.work:
			if scan == nil {
				scan, scanned = time.After(scanInterval), time.Now()
			}
			p.setFresh(ctx)
		case <-scan:
			if time.Since(scanned) >= stallMin {
				stalled = time.Now()
			}
			scanned = time.Now()
			found := p.scan(scanned)
			if scan = nil; !found.empty {
				scan = time.After(scanInterval)
			}
			for _, leases := range [][]*lease{append(found.due, p.cleared(ctx, found.waiting)...), found.noRoom} {
				inBatches(leases, func(batch []*lease) {
					p.renewApart(ctx, slices.DeleteFunc(batch, p.abandoned))
				})
			}
			if time.Since(stalled) > afterStall && time.Since(scanned) < stallMin && mayShorten() {
				// There is no second attempt, because the ttl ends the contribution anyway.
				inBatches(found.farewells, func(batch []*lease) { p.renewApart(ctx, batch) })
			}
		case <-ctx.Done():
			return
		}
	}
}

// setFresh makes the first attempts.
func (p *presence) setFresh(ctx context.Context) {
	p.mu.Lock()
	fresh := p.fresh
	p.fresh = nil
	p.mu.Unlock()
	inBatches(fresh, func(batch []*lease) {
		p.renewApart(ctx, batch)
		for _, l := range batch {
			close(l.written)
		}
	})
}

// inBatches calls renew for several batches of leases at a time, and waits for all of them.
func inBatches(leases []*lease, renew func(batch []*lease)) {
	var renewals errgroup.Group
	renewals.SetLimit(renewalsInFlightMax)
	for batch := range slices.Chunk(leases, renewalBatchMax) {
		renewals.Go(func() error {
			renew(batch)
			return nil
		})
	}
	_ = renewals.Wait()
}

// findings are the work that a scan has found.
type findings struct {
	due, noRoom []*lease // to renew; the state was full for those in noRoom
	waiting     map[precondition][]*lease
	farewells   []*lease
	empty       bool // no lease is left
}

// scan sorts the leases by what they need, and forgets those without holders.
func (p *presence) scan(now time.Time) findings {
	found := findings{waiting: map[precondition][]*lease{}}
	lost, unknown := p.losses.take()
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, l := range p.leases {
		if l.due.IsZero() {
			continue
		}
		if l.leaving {
			found.farewells = append(found.farewells, l.farewell())
		}
		if l.leaving || lost[id.contributionID] || unknown {
			l.due, l.asked, l.leaving = now, false, false // only a client that is here, or returns, renews
		}
		if l.obstacle == nil && lost[contributionID{Name: id.Name}] {
			l.obstacle = existence(id.Name)
		}
		switch {
		case len(l.holders) == 0 && now.Sub(l.left) >= linger:
			delete(p.leases, id)
			p.charges.remove(l.sponsor, l.ttlMs)
		case len(l.holders) == 0 && !l.asked:
		case now.Before(l.due):
			if l.obstacle != nil {
				found.waiting[l.obstacle] = append(found.waiting[l.obstacle], l)
			}
		case l.noRoom:
			found.noRoom = append(found.noRoom, l)
		default:
			found.due = append(found.due, l)
		}
	}
	found.empty = len(p.leases) == 0
	p.losses.wanted.Store(!found.empty)
	return found
}

// abandoned reports whether all clients of a lease have disconnected, even if their streams have
// not noticed it yet. A client that has just asked for the renewal need not stay connected.
func (p *presence) abandoned(l *lease) bool {
	p.mu.Lock()
	holders, asked := slices.Collect(maps.Keys(l.holders)), l.asked
	p.mu.Unlock()
	return !asked && !slices.ContainsFunc(holders, func(one *Presence) bool { return one.holder.Connected() })
}

// renewApart renews a batch in one log entry, and one more for each gate. The leader can refuse a whole
// entry because of a single group or contribution. renewApart then proposes smaller parts, so that the
// others are renewed, and do not see another tenant's error. The parts share one round trip.
func (p *presence) renewApart(ctx context.Context, batch []*lease) {
	if batch = p.allowed(ctx, batch); len(batch) == 0 {
		return
	}
	began, parts := time.Now(), partition(p, batch, func(r *Renewal) counter.Gate { return r.Gate })
	results, errs, backlog := p.propose(ctx, parts)
	var again [][]*lease
	for i, part := range parts {
		if smaller := p.split(part, errs[i], backlog); len(smaller) > 1 {
			again = append(again, smaller...)
		} else {
			p.record(part, began, &results[i], errs[i])
		}
	}
	if again == nil {
		return
	}
	results, errs, _ = p.propose(ctx, again)
	for i, part := range again {
		p.record(part, began, &results[i], errs[i])
	}
}

// split returns the parts in which to try again after err, or nil if err concerns all of the leases.
func (p *presence) split(part []*lease, err *counter.Error, backlog bool) [][]*lease {
	switch {
	case err == nil, err.Code == counter.GroupClosed:
		return nil
	case isStateFull(err) && !part[0].noRoom, isRefusedByState(err): // find the contributions that cause it
		return slices.Collect(slices.Chunk(part, 1))
	case isStateFull(err) || backlog:
		return partition(p, part, func(r *Renewal) string { return r.Group })
	}
	return nil
}

func isStateFull(err *counter.Error) bool { return err != nil && err.Code == counter.StateFull }

// isRefusedByState reports whether the state machine has refused an entry with a gate, which is atomic.
func isRefusedByState(err *counter.Error) bool {
	return err != nil && err.Revision != 0 && err.Code.Info().Status < 429
}

// partition puts the leases with equal keys together.
func partition[K comparable](p *presence, batch []*lease, keyOf func(*Renewal) K) [][]*lease {
	p.mu.Lock()
	defer p.mu.Unlock()
	parts := map[K][]*lease{}
	for _, l := range batch {
		key := keyOf(&l.operation)
		parts[key] = append(parts[key], l)
	}
	return slices.Collect(maps.Values(parts))
}

// propose proposes one mutation for each part, whose leases have the same gate. Each result has one
// outcome for each lease.
func (p *presence) propose(ctx context.Context, parts [][]*lease) (results []counter.Result, errs []*counter.Error, backlog bool) {
	mutations, gates := make([]*counter.Mutation, len(parts)), make([]counter.Gate, len(parts))
	p.mu.Lock()
	backend := p.backend
	for i, part := range parts {
		// Limited keeps the room that is reserved for services. Without a user, no call is counted.
		m := &counter.Mutation{Independent: true, Batch: true, Limited: true, Operations: make([]counter.Operation, 0, len(part)+1)}
		if gates[i] = part[0].operation.Gate; gates[i] != (counter.Gate{}) {
			m.Independent, m.Operations = false, append(m.Operations, gates[i].Require())
		}
		for _, l := range part {
			m.Operations = append(m.Operations, l.operation.Operation)
		}
		mutations[i] = m
	}
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()
	results, errs, backlog = backend.TryProposeAll(ctx, mutations)
	for i, err := range errs {
		switch {
		case mutations[i].Independent:
		case err == nil:
			results[i].Outcomes = results[i].Outcomes[1:]
		case err.Code == counter.ConditionFailed:
			errs[i] = gates[i].Refusal(err)
		}
	}
	return results, errs, backlog
}

// record schedules the next renewal of the leases in one mutation. Setting a contribution can be
// repeated, so after an error of the cluster the next scan tries again.
func (p *presence) record(part []*lease, began time.Time, result *counter.Result, err *counter.Error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, l := range part {
		wasRefused := l.refusal != nil
		l.due, l.asked, l.refusal, l.noRoom = began, false, err, isStateFull(err)
		if err == nil {
			l.refusal = result.Outcomes[i].Refused
		}
		l.obstacle = l.operation.obstacle(l.refusal)
		if err == nil || l.noRoom || l.obstacle != nil || isRefusedByState(err) {
			l.due = began.Add(time.Duration(l.operation.Expiry.Ms) * time.Millisecond / renewalsPerTTL)
		}
		if wasRefused && l.refusal == nil {
			for one := range l.holders {
				one.holder.Counted()
			}
		}
	}
}
