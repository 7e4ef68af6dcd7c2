package httpapi_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/testkit/need"
)

// pollReply is a long poll in progress.
type pollReply struct {
	reply
	took time.Duration
}

// poll sends a long poll and returns where its reply will be.
func (a *api) poll(target string, headers ...string) <-chan pollReply {
	replies := make(chan pollReply, 1)
	go func() {
		started := time.Now()
		got := a.get(target, headers...)
		replies <- pollReply{got, time.Since(started)}
	}()
	return replies
}

// TestPollWaits: a long poll waits for an event, but no longer than it was asked to.
func TestPollWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		a.increase("g", "x")
		waiting := a.poll("/v1/groups/g/watch?after=101")
		synctest.Wait()
		time.Sleep(7 * time.Second)
		a.increase("h", "x") // another group
		synctest.Wait()
		if len(waiting) > 0 {
			t.Fatalf("got %+v", <-waiting)
		}
		a.increase("g", "x")
		if got := <-waiting; got.took != 7*time.Second || !strings.HasPrefix(got.body, `{"group":"g","revision":103,"cursor":"103","events":[{"revision":103,`) {
			t.Errorf("after %v: %s", got.took, got.body)
		}

		took := make(map[time.Duration]bool)
		for range 20 {
			got := <-a.poll("/v1/groups/g/watch?after=now")
			got.is(200, `{"group":"g","revision":103,"cursor":"103","events":[]}`+"\n")
			if took[got.took] = true; got.took < 30*time.Second || got.took > 32*time.Second {
				t.Errorf("waited %v", got.took)
			}
		}
		if len(took) < 10 {
			t.Errorf("all come back at the same times: %v", took)
		}
		for target, want := range map[string]time.Duration{"wait=5m": 5 * time.Minute, "wait=1500ms": 1500 * time.Millisecond, "wait=0": 0} {
			if got := <-a.poll("/v1/groups/g/watch?after=now&" + target); got.took != want {
				t.Errorf("%s waited %v", target, got.took)
			}
		}
		if got := <-a.poll("/v1/watch?group=g&wait=10s&cursor=" + a.get("/v1/watch?group=g").many().Cursor); got.took != 10*time.Second || len(got.many().Events) > 0 {
			t.Errorf("waited %v: %s", got.took, got.body)
		}
	})
}

func TestPreferEvents(t *testing.T) {
	need.Slow(t)
	a := newAPI(t)
	operation := `{"op":"increase","group":"g","counters":{"x":1}}`
	for range 50 {
		a.do("POST", "/v1/batch", `{"operations":[`+strings.Repeat(operation+",", 99)+operation+`]}`).ok()
	}
	for prefer, want := range map[string]int{
		"": 600, "events=1": 600, "events=-1": 600, "events=many": 600,
		"wait=1, events=1000": 1000, "events=1001": 1100, "events=1000000": 4100,
	} {
		if got := len(a.get("/v1/watch?prefix=g&cursor=100", "Prefer", prefer).many().Events); got != want {
			t.Errorf("%q: %d events, want %d", prefer, got, want)
		}
	}
}

func TestPreferWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		for _, c := range []struct {
			prefer, query string
			want          time.Duration
			applied       string
		}{
			{"wait=2", "", 2 * time.Second, "wait=2"},
			{`respond-async, Wait = "3" ; x=y`, "", 3 * time.Second, "wait=3"},
			{"wait=99999", "", 5 * time.Minute, "wait=300"},
			{"wait=2", "&wait=4s", 4 * time.Second, ""},
			{"wait=-1", "", 30 * time.Second, ""},
			{"wait", "", 30 * time.Second, ""},
			{"wait=0", "", 0, "wait=0"},
			{"return=minimal", "", 30 * time.Second, ""},
		} {
			got := <-a.poll("/v1/groups/g/watch?after=now"+c.query, "Prefer", c.prefer)
			longest := c.want
			if c.want == 30*time.Second { // only the default is spread
				longest += c.want / 16
			}
			if got.took < c.want || got.took > longest || got.header.Get("Preference-Applied") != c.applied {
				t.Errorf("Prefer: %s%s waited %v, applied %q", c.prefer, c.query, got.took, got.header.Get("Preference-Applied"))
			}
		}
	})
}

// TestPollIsAnsweredAtShutdown: the reply comes at once and has a position. The next
// request gets an error that names other nodes.
func TestPollIsAnsweredAtShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		a.increase("g", "x")
		waiting := a.poll("/v1/groups/g/watch?after=now")
		synctest.Wait()
		time.Sleep(time.Second)
		a.hub.Close()
		got := <-waiting
		got.is(200, `{"group":"g","revision":101,"cursor":"101","events":[]}`+"\n")
		if got.took != time.Second || got.header.Get("Connection") != "close" {
			t.Errorf("after %v: %v", got.took, got.header)
		}
		next := a.get("/v1/groups/g/watch?after=101")
		if next.problem(counter.ShuttingDown); next.header.Get("Retry-After") == "" {
			t.Errorf("no Retry-After: %v", next.header)
		}
	})
}
