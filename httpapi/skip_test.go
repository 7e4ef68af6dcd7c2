package httpapi_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/overload/cpushare"
)

// withBusyAudience makes the group watches of users wait for so long for each turn.
func withBusyAudience(t *testing.T, wait time.Duration) service.Config {
	const pause = 150 * time.Millisecond // after a long turn
	share := cpushare.New(1, func() bool { return true })
	var others sync.WaitGroup
	t.Cleanup(others.Wait)
	others.Go(func() {
		for t.Context().Err() == nil {
			turn := share.Begin(nil)
			time.Sleep(wait - pause)
			turn.End()
		}
	})
	synctest.Wait()
	return service.Config{AudienceShare: share, RequestTimeout: time.Second}
}

func TestSkippingNeedsAUserAWaitAndABacklog(t *testing.T) {
	const room, long = "/v1/groups/room/watch?after=100", 500 * time.Millisecond
	user := []string{identity.UserHeader, "ann"}
	for name, test := range map[string]struct {
		target        string
		caller        []string
		wait          time.Duration
		likes         int
		events, skips int
		waits         bool
	}{
		"all three":     {room, user, long, 64, 1, 1, true},
		"short wait":    {room, user, long - 1, 64, 65, 0, true},
		"short backlog": {room, user, long, 63, 64, 0, true},
		"other keys":    {room + "&key=gifts", user, long, 200, 1, 0, true},
		"service":       {room, nil, long, 200, 201, 0, false},
		"prefix":        {"/v1/watch?prefix=r&cursor=100", nil, long, 200, 201, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newAPIWith(t, withBusyAudience(t, test.wait))
				a.backend.mustIncrease(t, "room", "gifts")
				for range test.likes {
					a.backend.mustIncrease(t, "room", "likes")
				}
				began := time.Now()
				got := a.get(test.target, test.caller...).many()
				resets, waited := strings.Count(got.kinds(), "reset"), time.Since(began)
				if len(got.Events) != test.events || resets != test.skips || (waited > 0) != test.waits {
					t.Errorf("got %d events with %d resets after %v", len(got.Events), resets, waited)
				}
				wantMetric(a, "tally_http_watch_skips_total", test.skips)
			})
		})
	}
}

func TestSkipIsFreeOfTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPIWith(t, withBusyAudience(t, time.Second))
		for range 100 {
			a.backend.mustIncrease(t, "room", "likes")
		}
		for query, wantCounted := range map[string]bool{"": true, "?after=100": false} {
			a.backend.readers = nil
			got := a.get("/v1/groups/room/watch"+query, identity.UserHeader, "ann")
			if isCounted := len(a.backend.readers) > 0; got.many().kinds() != "room reset" || isCounted != wantCounted {
				t.Errorf("%q: counted: %v; got %s", query, isCounted, got.body)
			}
		}
	})
}

func TestStreamSkipsLikesAndKeepsGifts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveStreamsOf(t, newAPIWith(t, withBusyAudience(t, time.Second)))
		events := s.open(t, "/v1/watch?group=gifts&group=room", identity.UserHeader, "ann")
		_, _ = events.next() // the first resets
		s.backend.mustIncrease(t, "gifts", "rose")
		for range 2000 {
			s.backend.mustIncrease(t, "room", "likes")
		}
		events.many("gifts increase rose, room reset")
		s.backend.mustIncrease(t, "room", "likes")
		if m, _ := events.next(); !strings.Contains(m.data, `"value":2001`) {
			t.Errorf("after the reset came %+v", m)
		}
	})
}

// Each turn sends one batch, so a watch can fall behind for good although no single wait is long.
func TestWaitsAddUpWhileABacklogLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveStreamsOf(t, newAPIWith(t, withBusyAudience(t, 300*time.Millisecond)))
		events := s.open(t, "/v1/groups/room/watch", identity.UserHeader, "ann")
		_, _ = events.next() // the first reset
		for range 2000 {
			s.backend.mustIncrease(t, "room", "likes")
		}
		for sent := 0; ; sent++ {
			m, ok := events.next()
			if !ok || m.id == "2100" {
				if sent == 0 || !strings.Contains(m.data, `"counters":{"likes":2000}`) {
					t.Errorf("after %d events came %+v", sent, m)
				}
				return
			}
		}
	})
}

func TestLateWatchesAreReportedWithoutASkip(t *testing.T) {
	for wait, isLate := range map[time.Duration]bool{time.Second: false, 2 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			a := newAPIWith(t, withBusyAudience(t, wait))
			a.get("/v1/groups/room/watch", identity.UserHeader, "ann").ok()
			if never := strings.Contains(a.get("/metrics").body, "\ntally_http_watch_last_late_time_seconds 0\n"); never == isLate {
				t.Errorf("after a wait of %v, late is %v", wait, !never)
			}
		})
	}
}
