package live

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/overload/admission"
)

// roundTrip is how long a distantLeader takes for a change.
const roundTrip = 140 * time.Millisecond

// distantLeader refuses the mutations with a group in refusals. The code Overloaded stands for a backlog.
type distantLeader struct {
	Backend
	refusals map[string]counter.Code
}

func (l distantLeader) TryProposeAll(_ context.Context, mutations []*counter.Mutation) (results []counter.Result, errs []*counter.Error, backlog bool) {
	time.Sleep(roundTrip)
	for _, m := range mutations {
		var err *counter.Error
		if at := slices.IndexFunc(m.Operations, func(o counter.Operation) bool { return l.refusals[o.Group] != "" }); at >= 0 {
			group := m.Operations[at].Group
			err = counter.Errorf(l.refusals[group], "%s", group)
			backlog = backlog || err.Code == counter.Overloaded
		}
		results, errs = append(results, counter.Result{Outcomes: make([]counter.Outcome, len(m.Operations))}), append(errs, err)
	}
	return results, errs, backlog
}

// connected is a client that stays.
type connected struct{}

func (connected) Connected() bool { return true }
func (connected) Counted()        {}

// room has an engine whose viewers stay present for 1 second after each renewal.
type room struct {
	*Engine
	leader  distantLeader
	viewers int
}

func openRoom(t *testing.T, refusals map[string]counter.Code) *room {
	r := &room{Engine: Open(Config{Refusal: func() error { return nil }}), leader: distantLeader{refusals: refusals}}
	t.Cleanup(r.Close)
	return r
}

func (r *room) enter(sponsor Sponsor, group string) (*Presence, *counter.Error) {
	r.viewers++
	o := counter.Operation{Group: group, Contributor: strconv.Itoa(r.viewers), Counters: []counter.Counter{{Key: "viewers"}}, Expiry: counter.Expiry{Ms: 1000}}
	return r.Present(r.leader, sponsor, &Renewal{Operation: o}, connected{})
}

func (r *room) mustEnter(t *testing.T, class admission.Class, group string) *Presence {
	t.Helper()
	p, err := r.enter(Sponsor{Class: class}, group)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPresencesShareRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := room{Engine: new(Engine)}
		loop := &r.presence[admission.Users]
		loop.init()
		for range 9000 {
			r.mustEnter(t, admission.Users, "room")
		}
		began := time.Now()
		loop.setFresh(t.Context())
		if took, want := time.Since(began), 5*roundTrip; took != want {
			t.Errorf("counting the viewers took %v, want %v", took, want)
		}
	})
}

func TestPresenceDoesNotWaitForALowerClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openRoom(t, nil)
		for range 5000 {
			r.mustEnter(t, admission.Visitors, "room")
		}
		began := time.Now()
		r.mustEnter(t, admission.Users, "room").Wait(t.Context())
		if took := time.Since(began); took != roundTrip {
			t.Errorf("counting the user took %v, want %v", took, roundTrip)
		}
	})
}

func TestRefusedGroupsDoNotAffectOthers(t *testing.T) {
	for _, code := range []counter.Code{counter.Overloaded, counter.StateFull} {
		synctest.Test(t, func(t *testing.T) {
			r := openRoom(t, map[string]counter.Code{"acme": code, "globex": code})
			groups := []string{"acme", "initech", "globex", "acme", "initech"}
			var viewers []*Presence
			for _, group := range groups {
				viewers = append(viewers, r.mustEnter(t, admission.Users, group))
			}
			for _, wait := range []time.Duration{4*roundTrip + time.Millisecond, 5 * time.Second} {
				time.Sleep(wait)
				for i, group := range groups {
					if err := viewers[i].Refusal(); (err == nil) != (group == "initech") || err != nil && err.Detail != group {
						t.Errorf("%s: after %v, a viewer of %s has the error %v", code, wait, group, err)
					}
				}
			}
		})
	}
}

// recordingLeader reports when each mutation arrives.
type recordingLeader struct {
	distantLeader
	renewals chan time.Time
}

func (l recordingLeader) TryProposeAll(ctx context.Context, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error, bool) {
	l.renewals <- time.Now()
	return l.distantLeader.TryProposeAll(ctx, mutations)
}

// In a busy room, each long poll is answered at once, so no scan finds one that is open.
func TestShortPollsKeepAViewerPresent(t *testing.T) {
	const ttl = 6 * time.Second
	for _, pause := range []time.Duration{33 * time.Millisecond, 401 * time.Millisecond, 1901 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			r, leader := openRoom(t, nil), recordingLeader{renewals: make(chan time.Time, 10_000)}
			o := counter.Operation{Group: "room", Contributor: "ann", Counters: []counter.Counter{{Key: "viewers"}}, Expiry: counter.Expiry{Ms: ttl.Milliseconds()}}
			began := time.Now()
			var left time.Time
			for ; time.Since(began) < 10*ttl; time.Sleep(pause) {
				p, err := r.Present(leader, Sponsor{Class: admission.Users}, &Renewal{Operation: o}, connected{})
				if err != nil {
					t.Fatal(err)
				}
				p.Wait(t.Context())
				p.Close(Interrupted)
				left = time.Now()
			}
			time.Sleep(ttl)

			last := <-leader.renewals
			for len(leader.renewals) > 0 {
				next := <-leader.renewals
				if gap := next.Sub(last); gap < ttl/renewalsPerTTL || gap >= ttl {
					t.Errorf("polls %v apart: a renewal came after %v", pause, gap)
				}
				last = next
			}
			if late := last.Sub(left); late <= -ttl || late > scanInterval {
				t.Errorf("polls %v apart: the last renewal came %v after the last poll", pause, late)
			}
		})
	}
}

// wantTTL lets a guest enter, and checks the ttl of the presence.
func (r *room) wantTTL(t *testing.T, sponsor Sponsor, want time.Duration) *Presence {
	t.Helper()
	p, err := r.enter(sponsor, "room")
	if err != nil {
		t.Fatalf("viewer %d is refused: %v", r.viewers, err)
	}
	if p.TTLMs() != want.Milliseconds() {
		t.Fatalf("viewer %d has a ttl of %d ms, want %v", r.viewers, p.TTLMs(), want)
	}
	return p
}

func TestPresenceBeyondTheAllowanceHasALongerTTL(t *testing.T) {
	// One page fits any allowance.
	for renewalsMax, fitting := range map[int]int{1: UserPresencesMax, 4000: 1333} {
		synctest.Test(t, func(t *testing.T) {
			r := openRoom(t, nil)
			sponsor := Sponsor{Class: admission.Visitors, Address: netip.MustParseAddr("192.0.2.1"), AddressRenewalsMax: renewalsMax}
			elsewhere := sponsor
			elsewhere.Address = sponsor.Address.Next()
			for range 2 { // the second audience finds the whole allowance again
				var viewers []*Presence
				for range fitting {
					viewers = append(viewers, r.wantTTL(t, sponsor, time.Second))
				}
				for range 100 {
					viewers = append(viewers, r.wantTTL(t, sponsor, crowdedTTL))
				}
				viewers = append(viewers, r.wantTTL(t, elsewhere, time.Second))
				for _, p := range viewers {
					p.Wait(t.Context())
					p.Close(Interrupted)
				}
				time.Sleep(2 * linger)
			}
		})
	}
}
