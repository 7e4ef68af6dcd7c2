package quota_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
	"tally/internal/inspect"
	"tally/internal/quota"
)

// leader applies mutations as the proposer does.
type leader struct {
	*fsm.Machine
	tracker *quota.Tracker
	index   uint64
	steps   atomic.Int64 // calls of MeasureGroups
}

func newLeader(setting map[string]uint64) *leader {
	l := &leader{Machine: fsm.NewMachine(fsm.Config{})}
	l.tracker = quota.New(setting, l)
	_ = l.apply(&fsm.Command{Type: fsm.TypeTerm, ClusterID: "c", Level: fsm.HighestLevel})
	return l
}

// run runs the tracker's goroutines in virtual time.
func run(t *testing.T, setting map[string]uint64, scenario func(*testing.T, *leader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(setting)
		ctx, cancel := context.WithCancel(t.Context())
		var tasks sync.WaitGroup
		defer tasks.Wait()
		defer cancel()
		tasks.Go(func() { l.tracker.Sweep(ctx, func() bool { return true }) })
		tasks.Go(func() { l.tracker.Remeasure(ctx) })
		scenario(t, l)
	})
}

func (l *leader) MeasureGroups(prefix, after string, visit func(string, inspect.Size)) string {
	l.steps.Add(1)
	return l.Machine.MeasureGroups(prefix, after, visit)
}

func (l *leader) apply(c *fsm.Command) *counter.Error {
	l.index++
	c.TimeMs = time.Now().UnixMilli()
	return l.Apply(&raft.Log{Index: l.index, Term: 1, Type: raft.LogCommand, Data: c.Append(nil)}).(*fsm.Applied).Err
}

// write applies the operations unless a quota refuses them, and waits for the measurements that follow.
func (l *leader) write(operations ...counter.Operation) *counter.Error {
	defer synctest.Wait()
	m := counter.Mutation{Operations: operations, Batch: len(operations) > 1}
	if err := l.tracker.Check(&m, time.Now().UnixMilli()); err != nil {
		return err
	}
	defer l.tracker.Note(&m)
	return l.apply(&fsm.Command{Type: fsm.TypeMutation, Mutation: m})
}

// fill adds groups under a prefix until one is refused, or until there are 1,000.
func (l *leader) fill(prefix string) (err *counter.Error) {
	for i := 0; i < 1000 && err == nil; i++ {
		err = l.write(increase(fmt.Sprint(prefix, i), "n"))
	}
	return err
}

func (l *leader) bytes(prefix string) int64 {
	return l.Usage(inspect.UsageQuery{Prefix: prefix}).Total.Bytes
}

func increase(group, key string) counter.Operation {
	return counter.Operation{Kind: counter.Increase, Group: group, Counters: []counter.Counter{{Key: key, Value: 1}}}
}

var inAnHour = counter.Expiry{Rule: counter.ExpireAfter, Ms: time.Hour.Milliseconds()}

func TestWhichQuotaApplies(t *testing.T) {
	setting := map[string]uint64{"t:*:": 4096, "t:big:": 8192, "t:free:": 0, "t:trial-*:": 2048, "t:a:logs:": 1024, "app/": 30_000, "*::": 1024}
	for _, c := range []struct {
		groups, full string
		bytesMax     int64
	}{
		{"t:a:", "t:a:", 4096},
		{"t:a:x:y:", "t:a:", 4096},
		{"t:big:", "t:big:", 8192},
		{"t:trial-1:", "t:trial-1:", 2048},
		{"t:a:logs:", "t:a:logs:", 1024},
		{"app/", "app/", 30_000}, // more groups than one step measures
		{"x:y::", "x:y::", 1024},
		{"t:free:", "", 0},
		{"t:no-separator", "", 0},
		{"other:", "", 0},
	} {
		run(t, setting, func(t *testing.T, l *leader) {
			err := l.fill(c.groups)
			if c.full == "" {
				if err != nil {
					t.Errorf("%s: %v", c.groups, err)
				}
				return
			}
			if err == nil || err.Code != counter.StateFull || !strings.Contains(err.Detail, `"`+c.full+`"`) {
				t.Fatalf("%s: got %v, want a refusal for %s", c.groups, err, c.full)
			}
			if got := l.bytes(c.full); got < c.bytesMax || got > c.bytesMax+200 {
				t.Errorf("%s uses %d bytes, want at most one group more than %d", c.full, got, c.bytesMax)
			}
			if got, want := fmt.Sprint(l.tracker.NearlyFull()), fmt.Sprintf("[{%s %d %d}]", c.full, l.bytes(c.full), c.bytesMax); got != want {
				t.Errorf("nearly full: %s, want %s", got, want)
			}
		})
	}
}

func TestAFullPrefixRefusesOnlyAdditions(t *testing.T) {
	like := func(user string) counter.Operation {
		return counter.Operation{Kind: counter.Contribute, Group: "t:a:0", Contributor: user, Counters: []counter.Counter{{Key: "n", Value: 1}}}
	}
	hold := func(id string) counter.Operation {
		o := increase("t:a:0", "n")
		o.Hold, o.Expiry = id, inAnHour
		return o
	}
	once := func(id string) counter.Operation {
		return counter.Operation{Kind: counter.Once, Group: "t:a:0", ID: id, Expiry: inAnHour}
	}
	type operations = []counter.Operation
	for name, c := range map[string]struct {
		operations operations
		want       counter.Code
	}{
		"a new group":                 {operations{increase("t:a:new", "n")}, counter.StateFull},
		"a new counter":               {operations{increase("t:a:0", "new")}, counter.StateFull},
		"a new contribution":          {operations{like("bob")}, counter.StateFull},
		"a new hold":                  {operations{hold("new")}, counter.StateFull},
		"an addition late in a batch": {operations{increase("t:b:0", "n"), increase("t:a:new", "n")}, counter.StateFull},
		"a counter that exists":       {operations{increase("t:a:0", "n")}, ""},
		"a contribution that exists":  {operations{like("ann")}, ""},
		"a hold that exists":          {operations{hold("cart")}, ""},
		"a delete":                    {operations{{Kind: counter.Delete, Group: "t:a:1", All: true}}, ""},
		"an addition elsewhere":       {operations{increase("t:a:0", "n"), increase("t:ab:0", "n")}, ""},
		"a new ID":                    {operations{once("new"), increase("t:a:0", "n")}, ""},
		"an addition with a known ID": {operations{once("known"), increase("t:a:new", "n")}, counter.AlreadyApplied},
	} {
		run(t, map[string]uint64{"t:*:": 4096}, func(t *testing.T, l *leader) {
			if err := l.write(once("known"), like("ann"), hold("cart")); err != nil || l.fill("t:a:") == nil {
				t.Fatalf("the prefix is not full: %v", err)
			}
			var got counter.Code
			if err := l.write(c.operations...); err != nil {
				got = err.Code
			}
			if got != c.want {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestAnIDThatHasJustExpiredLetsNoAdditionPass(t *testing.T) {
	run(t, map[string]uint64{"t:*:": 4096}, func(t *testing.T, l *leader) {
		once := counter.Operation{Kind: counter.Once, Group: "t:a:0", ID: "payment", Expiry: inAnHour}
		if err := l.write(once); err != nil || l.fill("t:a:") == nil {
			t.Fatalf("the prefix is not full: %v", err)
		}
		time.Sleep(time.Hour) // no entry advances the time of the state
		if err := l.write(once, increase("t:a:new", "n")); err == nil || err.Code != counter.StateFull {
			t.Errorf("got %v, want %s", err, counter.StateFull)
		}
	})
}

func TestDeletesMakeRoomAtOnce(t *testing.T) {
	run(t, map[string]uint64{"t:*:": 4096}, func(t *testing.T, l *leader) {
		_ = l.fill("t:a:")
		for _, o := range []counter.Operation{{Kind: counter.Delete, Group: "t:a:10", All: true}, {Kind: counter.Delete, Group: "t:a:11", All: true}, increase("t:a:new", "n")} {
			if err := l.write(o); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A follower notes no writes, and no node notes expiry.
func TestSweepFindsWhatWasNotNoted(t *testing.T) {
	run(t, map[string]uint64{"t:*:": 1024}, func(t *testing.T, l *leader) {
		applyToAll := func(operation func(group string) counter.Operation) {
			for i := range 600 {
				m := counter.Mutation{Operations: []counter.Operation{operation(fmt.Sprintf("t:%d:%d", i%3, i))}}
				if err := l.apply(&fsm.Command{Type: fsm.TypeMutation, Mutation: m}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(1500 * time.Millisecond)
		}
		applyToAll(func(group string) counter.Operation { return increase(group, "n") })
		full := l.tracker.NearlyFull()
		for _, q := range full {
			if q.Bytes != l.bytes(q.Prefix) {
				t.Errorf("%+v, but the prefix uses %d bytes", q, l.bytes(q.Prefix))
			}
		}
		applyToAll(func(group string) counter.Operation {
			return counter.Operation{Kind: counter.Delete, Group: group, All: true}
		})
		if left := l.tracker.NearlyFull(); len(full) != 3 || len(left) != 0 {
			t.Errorf("nearly full: first %v, then %v", full, left)
		}
	})
}

func TestMeasuresOnlyWhenNecessary(t *testing.T) {
	run(t, map[string]uint64{"t:*:": 1 << 20}, func(t *testing.T, l *leader) {
		if err := l.fill("t:a:"); err != nil || l.steps.Load() != 0 {
			t.Errorf("writes far below the quota caused %d steps, and the error %v", l.steps.Load(), err)
		}
		time.Sleep(time.Minute)
		if got := l.steps.Load(); got != 4 {
			t.Errorf("an idle minute took %d steps, want the 4 of one sweep", got)
		}
	})
}

func TestPresenceOfSeveralTenantsNamesNoPrefix(t *testing.T) {
	run(t, map[string]uint64{"t:*:": 1024}, func(t *testing.T, l *leader) {
		_ = l.fill("t:secret:")
		err := l.tracker.Check(&counter.Mutation{Caller: counter.Caller{Limited: true}, Operations: []counter.Operation{increase("t:b:0", "n"), increase("t:secret:new", "n")}}, time.Now().UnixMilli())
		if err == nil || strings.Contains(err.Detail, "secret") {
			t.Errorf("got %v", err)
		}
	})
}

func TestValidate(t *testing.T) {
	for pattern, want := range map[string]string{"": "empty", " a:": "spaces", "a:*:*:": "only one *", "a:*": "add the separator"} {
		if err := quota.Validate(map[string]uint64{pattern: quota.BytesMin}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", pattern, err, want)
		}
	}
	for bytes, valid := range map[uint64]bool{0: true, quota.BytesMin - 1: false, quota.BytesMin: true, 1<<64 - 1: true} {
		if err := quota.Validate(map[string]uint64{"a:*:": bytes}); (err == nil) != valid {
			t.Errorf("%d bytes: %v", bytes, err)
		}
	}
}

// BenchmarkMeasureAll measures three million groups of 10,000 tenants once.
func BenchmarkMeasureAll(b *testing.B) {
	const tenants, groups = 10_000, 3_000_000
	l := newLeader(map[string]uint64{"tenant:*:": 1 << 20})
	for first := 0; first < groups; first += counter.BatchOperationsMax {
		m := counter.Mutation{Batch: true}
		for i := first; i < first+counter.BatchOperationsMax; i++ {
			m.Operations = append(m.Operations, increase(fmt.Sprintf("tenant:%d:post:%d", i%tenants, i/tenants), "likes"))
		}
		if err := l.apply(&fsm.Command{Type: fsm.TypeMutation, Mutation: m}); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		l.tracker.MeasureNow(b.Context())
	}
}
