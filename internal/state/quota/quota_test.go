package quota_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
	"tally/internal/monitoring/inspect"
	"tally/internal/state/quota"
)

// leader applies mutations as the proposer does.
type leader struct {
	*fsm.Machine
	guard       quota.Guard
	index       uint64
	timeMs      int64
	isStateFull bool
}

func newLeader(setting map[string]uint64) *leader {
	l := &leader{Machine: fsm.NewMachine(fsm.Config{}), timeMs: 1_800_000_000_000}
	l.SetQuotas(quota.NewRules(setting))
	_ = l.apply(&fsm.Command{Type: fsm.TypeTerm, ClusterID: "c", Level: fsm.HighestLevel})
	return l
}

func (l *leader) totals() (totals *quota.Totals) {
	l.ReadQuotas(func(s quota.State) { totals = s.Totals() })
	return totals
}

func (l *leader) admit(m *counter.Mutation) (claim quota.Claim, refusal *quota.Refusal) {
	l.ReadQuotas(func(s quota.State) { claim, refusal = l.guard.Admit(s, m, l.timeMs, l.isStateFull) })
	return claim, refusal
}

func (l *leader) apply(c *fsm.Command) *counter.Error {
	l.index++
	c.TimeMs = l.timeMs
	return l.Apply(&raft.Log{Index: l.index, Term: 1, Type: raft.LogCommand, Data: c.Append(nil)}).(*fsm.Applied).Err
}

// write applies the operations unless they do not fit. The detail of that error is the full prefix.
func (l *leader) write(operations ...counter.Operation) *counter.Error {
	m := counter.Mutation{Operations: operations, Batch: len(operations) > 1}
	claim, refusal := l.admit(&m)
	if refusal != nil {
		return counter.Errorf(counter.StateFull, "%q", refusal.Prefix)
	}
	defer l.guard.Release(claim)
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

// run calls scenario with a new leader.
func run(t *testing.T, setting map[string]uint64, scenario func(*testing.T, *leader)) {
	t.Helper()
	scenario(t, newLeader(setting))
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
		{"app/", "app/", 30_000},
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
			full := l.totals().NearlyFull()
			if len(full) != 1 || full[0].Prefix != c.full || full[0].BytesMax != c.bytesMax || full[0].Bytes < c.bytesMax || full[0].Bytes > c.bytesMax+100 {
				t.Errorf("nearly full: %v, want %s with at most one group more than %d", full, c.full, c.bytesMax)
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
		"a new ID":                    {operations{once("new"), increase("t:a:0", "n")}, counter.StateFull},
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
		l.timeMs += inAnHour.Ms // no entry advances the time of the state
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

func TestFullestShare(t *testing.T) {
	l := newLeader(map[string]uint64{"t:*:": 10_000, "t:free:": 0})
	_ = l.fill("t:free:")
	for i := 0; l.write(increase(fmt.Sprint("t:a:", i), "n"), increase(fmt.Sprint("t:b:", i/2), "n")) == nil; i++ {
		if got, want := l.totals().Fullest(), l.totals().Of("t:a:")[0].Share(); got > want || got <= want-0.0101 {
			t.Fatalf("the fullest share is %v, want %v", got, want)
		}
	}
	if got := l.totals().Fullest(); got < 1 {
		t.Errorf("the share of a full prefix is %v", got)
	}
	for i := range 1000 {
		_ = l.write(deletion(fmt.Sprint("t:a:", i)), deletion(fmt.Sprint("t:b:", i)))
	}
	if got := l.totals().Fullest(); got != 0 {
		t.Errorf("without data, the share is %v", got)
	}
}
