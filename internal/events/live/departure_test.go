package live

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/overload/admission"
)

// countingLeader counts the operations of each kind. The next change after a stall takes that long.
type countingLeader struct {
	distantLeader
	renewals, farewells, stall atomic.Int64
}

func (l *countingLeader) TryProposeAll(ctx context.Context, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error, bool) {
	time.Sleep(time.Duration(l.stall.Swap(0)))
	for _, m := range mutations {
		for _, o := range m.Operations {
			if isFarewell(&o) {
				l.farewells.Add(1)
			} else {
				l.renewals.Add(1)
			}
		}
	}
	return l.distantLeader.TryProposeAll(ctx, mutations)
}

func (l *countingLeader) enter(t *testing.T, r *room, user string) *Presence {
	t.Helper()
	o := counter.Operation{Kind: counter.Contribute, Group: "room", Contributor: user, Counters: []counter.Counter{{Key: "viewers"}}, Expiry: counter.Expiry{Ms: time.Hour.Milliseconds()}}
	p, err := r.Present(l, Sponsor{Class: admission.Users}, &Renewal{Operation: o}, connected{})
	if err != nil {
		t.Fatal(err)
	}
	p.Wait(t.Context())
	return p
}

// In a sequence, "+" opens a tab, "l" leaves one, "b" breaks one, and "." waits for a scan.
func TestEverySequenceOfTabs(t *testing.T) {
	const steps, length = "+lb.", 5
	for number := range 1 << (2 * length) {
		synctest.Test(t, func(t *testing.T) {
			r, leader := openRoom(t, nil), new(countingLeader)
			var tabs []*Presence
			var sequence []byte
			var want int64
			gone := false
			for i := range length + 1 {
				step := steps[(number|3<<(2*length))>>(2*i)&3] // the last step is a wait
				switch sequence = append(sequence, step); {
				case step == '+':
					tabs, gone = append(tabs, leader.enter(t, r, "ann")), false
				case step == '.':
					time.Sleep(scanInterval + 3*roundTrip)
					if gone {
						want, gone = want+1, false
					}
				case len(tabs) > 0:
					tabs[0].Close(map[byte]Stay{'l': Left, 'b': Interrupted}[step])
					tabs, gone = tabs[1:], step == 'l' && len(tabs) == 1
				}
				if got := leader.farewells.Load(); got != want {
					t.Fatalf("%s: %d farewells, want %d", sequence, got, want)
				}
			}
		})
	}
}

func TestRemovedViewerIsRenewed(t *testing.T) {
	withdrawal := counter.Event{Kind: counter.Decrease, Group: "room", Key: "viewers", Contributor: "ann"}
	byUser, ofAnother := withdrawal, withdrawal
	byUser.User, ofAnother.Contributor = "ann", "bob"
	for name, c := range map[string]struct {
		events []counter.Event
		want   int64
	}{
		"by an expiry":        {[]counter.Event{ofAnother, withdrawal}, 1},
		"beside an expiry":    {[]counter.Event{{Kind: counter.Delete, Group: "old", Expired: true}, withdrawal}, 1},
		"by the user":         {[]counter.Event{byUser}, 1},
		"beside a like":       {[]counter.Event{withdrawal, {Kind: counter.Increase, Group: "room", Key: "likes", Contributor: "bob"}}, 1},
		"beside another room": {[]counter.Event{withdrawal, {Kind: counter.Increase, Group: "hall", Key: "viewers", Contributor: "ann"}}, 1},
		"of another user":     {[]counter.Event{ofAnother}, 0},
		"by an exclusive key": {[]counter.Event{withdrawal, {Kind: counter.Increase, Group: "room", Key: "away", Contributor: "ann"}}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, leader := openRoom(t, nil), new(countingLeader)
			leader.enter(t, r, "ann")
			r.Publish(c.events)
			time.Sleep(time.Minute)
			if got := leader.renewals.Load() - 1; got != c.want {
				t.Errorf("%s: %d renewals, want %d", name, got, c.want)
			}
		})
	}
}

func TestMissedFarewellIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, leader := openRoom(t, nil), new(countingLeader)
		leader.enter(t, r, "ann")
		r.Restored()
		if time.Sleep(time.Second); leader.renewals.Load() != 2 {
			t.Errorf("%d renewals, want one before the snapshot and one after it", leader.renewals.Load())
		}
	})
}

func TestStalledNodeShortensNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, leader := openRoom(t, nil), new(countingLeader)
		ann := leader.enter(t, r, "ann")
		leader.stall.Store(int64(15 * time.Second))
		bob := leader.enter(t, r, "bob")
		time.Sleep(2 * tickInterval)
		ann.Close(Left)
		if time.Sleep(time.Minute); leader.farewells.Load() != 0 {
			t.Error("a client that may have fled from the stall has got a farewell")
		}
		bob.Close(Left)
		if time.Sleep(time.Minute); leader.farewells.Load() != 1 {
			t.Error("the node has not begun to shorten again")
		}
	})
}
