package server_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/metrictest"
	"tally/internal/testkit/need"
	"tally/server"
)

// A feed is a cluster with a history, in which each event increases use:a/n by one. So the value in
// an event is its number. The nodes keep few events in memory, and few entries in their logs.
type feed struct {
	*clustertest.Cluster
	t       *testing.T
	written int64
	metrics map[string]*prometheus.Registry
}

const eventsPerChange = 10

func runFeed(t *testing.T, nodes int, scenario func(t *testing.T, f *feed)) {
	t.Helper()
	f := &feed{metrics: map[string]*prometheus.Registry{}}
	options := clustertest.Options{Nodes: nodes, Configure: func(c *server.Config) {
		c.History, c.HistoryChosen, c.WatchEventsMax = time.Hour, true, 2*eventsPerChange
		c.SnapshotThreshold, c.TrailingLogs, c.SnapshotInterval = 20, 5, 100*time.Millisecond
		c.AppendEntriesMax, c.CommitTimeout = 16, 100*time.Millisecond
		c.Metrics = prometheus.NewRegistry()
		f.metrics[c.NodeID] = c.Metrics
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		f.Cluster, f.t = c, t
		scenario(t, f)
	})
}

// write makes changes, and waits until all running nodes have them.
func (f *feed) write(changes int) {
	f.t.Helper()
	leader := f.WaitLeader()
	body := `{"operations":[` + strings.Repeat(`{"op":"increase","group":"use:a","counters":{"n":1}},`, eventsPerChange) +
		`{"op":"increase","group":"other","counters":{"n":1}}]}`
	for range changes {
		if r := leader.Do(http.MethodPost, "/v1/batch", body); !r.OK() {
			f.t.Fatal(r)
		}
		f.written += eventsPerChange
	}
	f.WaitAgree()
}

// writeSnapshot makes enough changes for a snapshot, and waits until the running nodes have it.
func (f *feed) writeSnapshot() {
	f.t.Helper()
	before := f.WaitLeader().Machine().AppliedIndex()
	f.write(60)
	for _, n := range f.Running() {
		f.WaitFor("a short log", func() bool { first, _, _ := n.Disk().Extent(); return first > before+30 })
	}
}

func (f *feed) metric(n *clustertest.Node, name string) float64 {
	return metrictest.All(f.t, f.metrics[n.ID])["tally_history_"+name]
}

func (f *feed) waitFetched(n *clustertest.Node) {
	f.t.Helper()
	time.Sleep(1100 * time.Millisecond) // the metric can be one round of the fetcher old
	f.WaitFor(n.ID+" to fetch its history", func() bool { return f.metric(n, "fetching") == 0 })
}

// A consumer checks that it gets each event once and in order.
type consumer struct {
	query string // where it continues
	last  int64
}

func fromStart() *consumer { return &consumer{query: "cursor=0"} }

func (c *consumer) take(t *testing.T, data []byte) {
	t.Helper()
	var reply struct {
		Cursor string
		Events []struct{ Value int64 }
	}
	if err := json.Unmarshal(data, &reply); err != nil {
		t.Fatal(err)
	}
	for _, e := range reply.Events {
		if c.last++; e.Value != c.last {
			t.Fatalf("got event %d instead of %d", e.Value, c.last)
		}
	}
	c.query = "cursor=" + reply.Cursor
}

// read polls until the consumer has all events, or gets an error. It returns the last reply.
func (f *feed) read(n *clustertest.Node, c *consumer) (r clustertest.Reply) {
	f.t.Helper()
	for before := ""; c.query != before; {
		before = c.query
		if r = n.Do(http.MethodGet, "/v1/watch?prefix=use:&wait=0s&"+c.query, ""); !r.OK() {
			return r
		}
		c.take(f.t, r.Body)
	}
	if c.last != f.written {
		f.t.Fatalf("%s has %d of %d events", n.ID, c.last, f.written)
	}
	return r
}

func (f *feed) expect(n *clustertest.Node, c *consumer, code counter.Code, detail string) {
	f.t.Helper()
	if r := f.read(n, c); r.Code != code || !strings.Contains(r.Detail, detail) {
		f.t.Fatalf("%s after event %d: got %v, want %q with %q", n.ID, c.last, r, code, detail)
	}
}

func (f *feed) expectAll(nodes ...*clustertest.Node) {
	f.t.Helper()
	for _, n := range nodes {
		f.expect(n, fromStart(), "", "")
	}
}

// expectAlone cuts a node off, and expects all events from its own history.
func (f *feed) expectAlone(n *clustertest.Node) {
	f.t.Helper()
	f.Isolate(n)
	f.expectAll(n)
}

func TestHistoryOutlivesPowerCuts(t *testing.T) {
	runFeed(t, 1, func(t *testing.T, f *feed) {
		n, away := f.Node("n1"), fromStart()
		for _, stop := range []func(){n.Crash, n.Kill, func() { _ = n.Close() }, n.Crash} {
			f.writeSnapshot()
			f.write(3) // these are only in the log
			stop()
			n.Start()
			f.write(1)
			f.expect(n, away, "", "")
			f.expectAll(n)
		}
	})
}

func TestHistoryAfterAnInstalledSnapshot(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		f.writeSnapshot()
		late := f.Others(f.WaitLeader())[0]
		late.Crash()
		f.writeSnapshot()
		f.write(3)
		for _, n := range f.Running() {
			n.Disk().Inject(memdisk.OpReadHistory, memdisk.Fault{Err: syscall.EMFILE})
		}
		late.Start()
		f.write(1)
		f.expect(late, fromStart(), counter.Overloaded, "does; try another node")
		time.Sleep(1100 * time.Millisecond)
		if gaps, fetching := f.metric(late, "gaps"), f.metric(late, "fetching"); gaps != 1 || fetching != 1 {
			t.Errorf("%v gaps, and fetching is %v", gaps, fetching)
		}
		f.expect(f.WaitLeader(), fromStart(), counter.Overloaded, "cannot read its history")
		for _, n := range f.Running() {
			n.Disk().Heal()
		}
		f.waitFetched(late)
		f.expectAll(f.Running()...)
		f.expectAlone(late)
	})
}

func TestHistoryOutlivesAllNodes(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		for i, old := range f.Running() {
			f.writeSnapshot()
			through, added := f.Others(old)[0], f.Add(fmt.Sprint("m", i))
			added.Configure(func(c *server.Config) { c.Join = []string{through.ID + ":9101"} })
			added.Start()
			f.WaitFor("a new voter", func() bool { m, _ := old.Member(added.ID); return m.Voter })
			f.WaitFor("readiness", added.Process().Cluster().IsReady)
			f.WaitFor("the removal", func() bool { return added.RemoveMember(old.ID).OK() })
			old.Crash()
		}
		f.write(1)
		f.expectAll(f.Running()...)
	})
}

func TestHistoryRepairsAFlippedBit(t *testing.T) {
	for name, offset := range map[string]int{"header": 10, "block": -1} {
		t.Run(name, func(t *testing.T) {
			runFeed(t, 3, func(t *testing.T, f *feed) {
				f.writeSnapshot()
				n, c := f.Node("n1"), fromStart()
				n.Disk().CorruptHistory(n.Disk().HistoryFiles()[0], offset)
				f.expect(n, c, "", "") // from another node
				f.waitFetched(n)
				f.expectAlone(n)
				if found := f.metric(n, "problems_total corruption"); found != 1 {
					t.Errorf("%v corrupt files were counted", found)
				}
			})
		})
	}
}

// A gap is definite only when every member has said that it cannot fill it.
func TestHistoryThatWasOff(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		restart := func(history time.Duration, nodes ...*clustertest.Node) {
			for _, n := range nodes {
				_ = n.Close()
				n.Configure(func(c *server.Config) { c.History = history })
				n.Start()
			}
			f.write(1)
		}
		n, without := f.Node("n1"), f.Node("n3")
		f.writeSnapshot()
		kept := f.written
		restart(0, f.Running()...)
		f.expect(n, fromStart(), counter.PositionTooOld, "--history")
		f.expect(n, &consumer{query: "since=2000-01-01T00:00:00Z"}, counter.PositionTooOld, "--history")
		f.writeSnapshot()
		restart(time.Hour, n, f.Node("n2"))

		c := fromStart()
		without.Crash()
		// n2 may have a few more entries, which n1 fetches first.
		f.WaitFor("doubt about n3", func() bool { return strings.Contains(f.read(n, c).Detail, "whether n3 does") })
		f.expect(n, c, counter.Overloaded, "whether n3 does")
		without.Start()
		f.write(1)
		f.WaitFor("a definite error", func() bool { return f.read(n, c).Code == counter.PositionTooOld })
		r := f.read(n, c)
		position, _, _ := strings.Cut(strings.TrimPrefix(c.query, "cursor="), "-")
		if c.last != kept || !strings.Contains(r.Detail, "after revision "+position+";") {
			t.Fatalf("after event %d of %d, at %s: %v", c.last, kept, c.query, r)
		}
		streamed := fromStart()
		n.Stream("/v1/watch?prefix=use:&cursor=0", "", func(m clustertest.Message) bool { streamed.take(t, []byte(m.Data)); return true })
		if *streamed != *c {
			t.Errorf("a stream ends at %+v, and long polls at %+v", streamed, c)
		}
		_, advice, _ := strings.Cut(r.Detail, "watch with ")
		advice, _, _ = strings.Cut(advice, ";")
		if r := n.Do(http.MethodGet, "/v1/watch?prefix=use:&"+advice, ""); !r.OK() {
			t.Errorf("%s: %v", advice, r)
		}
	})
}

func TestHistoryOfAnotherCluster(t *testing.T) {
	runFeed(t, 1, func(t *testing.T, f *feed) {
		n, old := f.Node("n1"), fromStart()
		f.writeSnapshot()
		f.expect(n, old, "", "")
		current := *old
		f.write(1)
		f.expect(n, &current, "", "")
		n.Recover()
		n.Start()
		f.WaitLeader()
		since := time.Now().Add(time.Second)
		time.Sleep(time.Second)
		c := &consumer{query: "since=" + since.UTC().Format(time.RFC3339Nano), last: f.written}
		f.writeSnapshot()
		f.expect(n, old, counter.PositionTooOld, "the history continues after")
		f.expect(n, &current, "", "") // it has missed nothing
		f.expect(n, fromStart(), counter.PositionTooOld, "no node has")
		f.expect(n, c, "", "")
	})
}

func TestHistorySinceATime(t *testing.T) {
	runFeed(t, 1, func(t *testing.T, f *feed) {
		n := f.Node("n1")
		starts := []consumer{{query: "since=1970-01-01T00:00:00Z"}, {query: "cursor=0&since=2100-01-01T00:00:00Z"}}
		for _, changes := range []int{1, 70, 3, 30, 1, 0} {
			time.Sleep(time.Second)
			starts = append(starts, consumer{"since=" + time.Now().UTC().Format(time.RFC3339Nano), f.written})
			f.write(changes)
		}
		for _, c := range append(starts, consumer{"since=2100-01-01T00:00:00Z", f.written}) {
			f.expect(n, &c, "", "")
		}
		for _, query := range []string{"prefix=&since=yesterday", "prefix=&since=0001-01-01T00:00:00Z", "group=g&since=2000-01-01T00:00:00Z"} {
			if r := n.Do(http.MethodGet, "/v1/watch?"+query, ""); r.Code != counter.InvalidRequest {
				t.Errorf("%s: %v", query, r)
			}
		}
	})
}

func TestHistoryForAStreamThatFallsBehind(t *testing.T) {
	runFeed(t, 1, func(t *testing.T, f *feed) {
		f.writeSnapshot()
		c, stalls := fromStart(), 3
		f.Node("n1").Stream("/v1/watch?prefix=use:&cursor=0", "", func(m clustertest.Message) bool {
			if c.take(t, []byte(m.Data)); c.last == f.written && stalls > 0 {
				stalls--
				f.write(1) // the stream blocks with this change, and misses the next ones
				f.writeSnapshot()
			}
			return c.last < f.written
		})
		if c.last != f.written || stalls > 0 {
			t.Errorf("the stream ended after %d of %d events", c.last, f.written)
		}
	})
}

func TestHistoryExpires(t *testing.T) {
	runFeed(t, 1, func(t *testing.T, f *feed) {
		n, c := f.Node("n1"), fromStart()
		n.Configure(func(c *server.Config) { c.History = 10 * time.Second })
		n.Restart()
		f.writeSnapshot()
		f.expect(n, c, "", "")
		began := time.Now()
		f.WaitFor("the files to expire", func() bool { return len(n.Disk().HistoryFiles()) == 0 })
		if took := time.Since(began); took < 9*time.Second || took > 12*time.Second {
			t.Errorf("the files expired after %v", took)
		}
		f.write(5)
		f.expect(n, fromStart(), counter.PositionTooOld, "no node has the changes after revision 0")
		f.expect(n, &consumer{query: "since=1999-01-01T00:00:00Z"}, counter.PositionTooOld, "no node has all changes since 1999")
		f.expect(n, c, "", "") // it has missed nothing, however long it was away
	})
}

func TestHistoryYieldsToAFullDisk(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		n, c := f.WaitLeader(), fromStart()
		f.writeSnapshot()
		f.writeSnapshot()
		f.expect(n, c, "", "")
		f.writeSnapshot()
		files := n.Disk().HistoryFiles()
		n.Disk().SetFreeBytes(2*server.Default().DiskReserveBytes - 1)
		f.WaitFor("a deletion", func() bool { return f.metric(n, "problems_total disk_full") > 0 })
		f.write(1)
		if left := n.Disk().HistoryFiles(); len(left) == 0 || left[0] != files[1] || !strings.Contains(f.Log(), "deleting the oldest changes from the history") {
			t.Fatalf("of %v, %v are left", files, left)
		}
		f.expect(n, c, "", "")
		time.Sleep(6 * time.Second)
		f.expectAll(n) // from another node
		n.Disk().SetFreeBytes(1 << 40)
		f.waitFetched(n)
		f.expectAlone(n)
	})
}

func TestHistoryOnAFailingDisk(t *testing.T) {
	for name, fault := range map[string]memdisk.Fault{"fails": {Err: syscall.EIO}, "hangs": {Hang: true}} {
		t.Run(name, func(t *testing.T) {
			runFeed(t, 1, func(t *testing.T, f *feed) {
				n := f.Node("n1")
				n.Disk().Inject(memdisk.OpWriteHistory, fault)
				f.writeSnapshot()
				f.expectAll(n)
				if f.metric(n, "problems_total disk_error") == 0 {
					t.Error("no error was counted")
				}
				n.Disk().Heal()
				f.writeSnapshot()
				n.Restart()
				f.write(1)
				f.expectAll(n)
			})
		})
	}
}

func TestHistoryFileThatHangs(t *testing.T) {
	runFeed(t, 1, func(t *testing.T, f *feed) {
		n := f.Node("n1")
		f.writeSnapshot()
		n.Disk().Inject(memdisk.OpReadHistory, memdisk.Fault{Hang: true})
		began := time.Now()
		r := n.Do(http.MethodGet, "/v1/watch?prefix=use:&cursor=0&wait=1s", "")
		if took := time.Since(began); r.Code != counter.Overloaded || took > 3*time.Second {
			t.Errorf("the poll has ended after %v with: %v", took, r)
		}
		if log := f.Log(); !strings.Contains(log, "the file system hangs") || f.metric(n, "problems_total disk_error") != 1 {
			t.Errorf("the node has not reported the file:\n%s", log)
		}
		n.Disk().Heal()
		f.expectAll(n)
	})
}

// No watch gets an expired event, although the cluster is idle, and although a restart applies the log again.
func TestEventsExpireWithTheHistory(t *testing.T) {
	const retention = 4 * time.Second
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) { c.History = retention }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node("n1")
		n.Increase("live:1", "ann", 1)
		n.Do(http.MethodDelete, "/v1/groups/live:1/counters/ann", "")
		expect := func(when string, served bool, paths ...string) {
			for _, path := range paths {
				r := n.Do(http.MethodGet, path, "")
				if strings.Contains(string(r.Body), `"ann"`) != served || !r.OK() && r.Code != counter.PositionTooOld {
					t.Errorf("%s, %s returns %v", when, path, r)
				}
			}
		}
		paths := []string{"/v1/watch?prefix=live:&cursor=0&wait=0s", "/v1/groups/live:1/watch?after=1&wait=0s"}
		time.Sleep(retention - time.Second)
		expect("within the period", true, paths...)
		time.Sleep(2*time.Second + time.Millisecond)
		expect("after the period", false, paths...)
		n.Restart()
		c.WaitLeader()
		expect("after a restart", false, paths...)
	})
}

// Each reply has searched a bounded part of the history, and its cursor has advanced.
func TestHistoryOfARarePrefix(t *testing.T) {
	runFeed(t, 1, func(t *testing.T, f *feed) {
		n := f.Node("n1")
		operation := `{"op":"increase","group":"other","counters":{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1,"h":1}}`
		for range 70 { // each fills a block
			if r := n.Do(http.MethodPost, "/v1/batch", `{"operations":[`+strings.Repeat(operation+",", 63)+operation+`]}`); !r.OK() {
				t.Fatal(r)
			}
		}
		f.write(5)
		c := fromStart()
		if c.take(t, n.Do(http.MethodGet, "/v1/watch?prefix=use:&wait=0s&cursor=0", "").Body); c.last != 0 || strings.HasPrefix(c.query, "cursor=0") {
			t.Errorf("the first step ends at event %d, with %s", c.last, c.query)
		}
		f.expect(n, c, "", "")
		waiting := fromStart()
		if waiting.take(t, n.Do(http.MethodGet, "/v1/watch?prefix=use:&cursor=0", "").Body); waiting.last == 0 {
			t.Error("a long poll that waits has not searched on")
		}
	})
}

func TestHistorySettings(t *testing.T) {
	for _, test := range []struct {
		history  time.Duration
		bytesMax uint64
		valid    bool
	}{{0, 0, true}, {time.Second, 1 << 20, true}, {time.Second - 1, 1 << 20, false}, {-time.Hour, 1 << 20, false}, {time.Hour, 1<<20 - 1, false}} {
		c := server.Default()
		c.Fatal, c.History, c.HistoryBytesMax = func(error) {}, test.history, test.bytesMax
		if err := c.Validate(); (err == nil) != test.valid {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestHistoryOnAHangingDiskLetsTheNodeStop(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		late := f.Others(f.WaitLeader())[0]
		late.Crash()
		f.writeSnapshot()
		others := f.Running()
		for _, n := range others {
			n.Disk().Inject(memdisk.OpReadHistory, memdisk.Fault{Hang: true})
			defer n.Disk().Heal()
		}
		late.Start()
		f.WaitFor("a read for the late node", func() bool { return others[0].Disk().Calls(memdisk.OpReadHistory) > 0 })
		closed := make(chan error, 1)
		go func() { closed <- others[0].Close() }()
		select {
		case err := <-closed:
			t.Log("Close returned", err)
		case <-time.After(time.Minute):
			t.Error("the node waits for the history's disk")
		}
	})
}

// A node without a majority still delivers what it has, and then sends the client away.
func TestHistoryOfANodeThatIsCutOff(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		f.writeSnapshot()
		n, c := f.Node("n1"), fromStart()
		f.Isolate(n)
		time.Sleep(7 * time.Second)
		f.expect(n, c, counter.NoLeader, "lost contact")
		if c.last != f.written {
			t.Errorf("got %d of %d events", c.last, f.written)
		}
		f.Heal()
		f.WaitFor("contact", n.Process().Cluster().IsReady)
		f.write(1)
		f.expect(n, c, "", "")
	})
}

// behindOnHistory restarts a follower after the others have dropped its part of the log. They cannot
// read their history, so it cannot copy that.
func (f *feed) behindOnHistory() *clustertest.Node {
	f.t.Helper()
	late := f.Others(f.WaitLeader())[0]
	late.Crash()
	f.writeSnapshot()
	for _, n := range f.Running() {
		n.Disk().Inject(memdisk.OpReadHistory, memdisk.Fault{Err: syscall.EMFILE})
	}
	late.Start()
	f.write(1)
	return late
}

func TestReadinessWaitsForTheHistory(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		late := f.behindOnHistory()
		time.Sleep(10 * time.Second)
		if r := late.Do(http.MethodGet, "/readyz", ""); r.OK() || !strings.Contains(string(r.Body), "[-]history") {
			t.Errorf("during the copy: %d %s", r.Status, r.Body)
		}
		for _, n := range f.Running() {
			n.Disk().Heal()
		}
		f.WaitFor("readiness", late.Process().Cluster().IsReady)
		f.expectAlone(late)
	})
}

func TestReadinessWaitsForABoundedTime(t *testing.T) {
	need.Slow(t)
	runFeed(t, 3, func(t *testing.T, f *feed) {
		late := f.behindOnHistory().Process().Cluster()
		time.Sleep(14 * time.Minute)
		early := late.IsReady()
		time.Sleep(2 * time.Minute)
		if early || !late.IsReady() || !strings.Contains(f.Log(), "has not copied the whole history") {
			t.Errorf("ready after 14 minutes: %v, after 16: %v", early, late.IsReady())
		}
	})
}

func TestReadinessDoesNotWaitForAMemberThatIsDown(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		for _, n := range f.Nodes() { // the history begins late, so a member may always have more
			n.Configure(func(c *server.Config) { c.History = 0 })
			n.Restart()
		}
		f.writeSnapshot()
		n := f.Node("n1")
		n.Configure(func(c *server.Config) { c.History = time.Hour })
		f.Node("n3").Crash()
		n.Restart()
		f.WaitFor("readiness", n.Process().Cluster().IsReady)
	})
}

func TestNodeWithoutAHistoryAsksTheOthers(t *testing.T) {
	runFeed(t, 3, func(t *testing.T, f *feed) {
		n, keeper := f.Node("n1"), f.Node("n3")
		for _, without := range f.Others(keeper) {
			without.Configure(func(c *server.Config) { c.History = 0 })
			without.Restart()
		}
		f.writeSnapshot()
		f.expectAll(n)
		f.expect(n, &consumer{query: "since=1999-01-01T00:00:00Z"}, "", "")
		keeper.Crash()
		f.expect(n, fromStart(), counter.Overloaded, "whether n3 does")
		f.WaitFor("the removal", func() bool { return n.RemoveMember(keeper.ID).OK() })
		f.WaitFor("a definite error", func() bool { return f.read(n, fromStart()).Code == counter.PositionTooOld })
	})
}
