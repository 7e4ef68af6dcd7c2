package server_test

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// The watchers of these tests move from node to node while the cluster has faults. Every
// change increases g/a, g/b and h/a by one, atomically. So the three always have the same
// value, and the value in an event is the number of the change. A watcher that receives
// 1, 2, 3 and so on has received every change once and in order.

const change = `{"operations":[{"op":"increase","group":"g","counters":{"a":1,"b":1}},{"op":"increase","group":"h","counters":{"a":1}}]}`

// observations are what all watchers of a test have received.
type observations struct {
	mu         sync.Mutex
	changes    map[int64]uint64 // revision by number of the change
	resets     map[uint64]int64 // number of the last change by revision
	resetCount int              // without the first reset of each watcher
	streams    int              // that had messages
	broken     int              // streams that ended before their reader closed them
}

func newObservations() *observations {
	return &observations{changes: make(map[int64]uint64), resets: make(map[uint64]int64)}
}

// change records the revision of a change. It fails if another watcher got another one.
func (o *observations) change(number int64, revision uint64) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if other, found := o.changes[number]; found && other != revision {
		return fmt.Errorf("change %d has revision %d for one watcher and %d for another", number, other, revision)
	}
	o.changes[number] = revision
	return nil
}

// reset records the last change in the state at a revision.
func (o *observations) reset(revision uint64, number int64, first bool) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if other, found := o.resets[revision]; found && other != number {
		return fmt.Errorf("the state at revision %d has change %d for one watcher and %d for another", revision, other, number)
	}
	o.resets[revision] = number
	if !first {
		o.resetCount++
	}
	return nil
}

// stream records the end of a stream.
func (o *observations) stream(broken bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.streams++
	if broken {
		o.broken++
	}
}

// check checks that later changes have higher revisions, and that each reset had exactly
// the changes up to its revision.
func (o *observations) check(t *testing.T) {
	t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	numbers := slices.Sorted(maps.Keys(o.changes))
	for i := 1; i < len(numbers); i++ {
		if o.changes[numbers[i-1]] >= o.changes[numbers[i]] {
			t.Errorf("change %d has revision %d, but change %d has %d", numbers[i-1], o.changes[numbers[i-1]], numbers[i], o.changes[numbers[i]])
		}
	}
	for revision, number := range o.resets {
		made, found := o.changes[number]
		next, nextFound := o.changes[number+1]
		if found && made > revision || nextFound && next <= revision {
			t.Errorf("a reset at revision %d has change %d, which has revision %d; the next change has %d", revision, number, made, next)
		}
	}
}

// watcher watches counters on changing nodes, with long polls or streams.
type watcher struct {
	target watchTarget
	all    *observations
	rand   *rand.Rand

	position string           // where the next request continues; "" at first
	seen     map[string]int64 // last value by counter

	mu   sync.Mutex
	last int64 // number of the last change that it has received completely
	err  error
}

// watchTarget is what a watcher watches, and how.
type watchTarget struct {
	name     string
	counters []string                                                     // as group/key
	request  func(n *clustertest.Node, position string) clustertest.Reply // for long polls
	stream   string                                                       // the path, for streams
	list     string                                                       // lists the groups, for watches without resets
}

func watchTargets() []watchTarget {
	get := func(path, parameter string) func(*clustertest.Node, string) clustertest.Reply {
		return func(n *clustertest.Node, position string) clustertest.Reply {
			if position == "" {
				return n.Do("GET", path, "")
			}
			return n.Do("GET", path+"&"+parameter+"="+position, "")
		}
	}
	return []watchTarget{
		{name: "a stream of a group", counters: []string{"g/a", "g/b"}, stream: "/v1/groups/g/watch"},
		{name: "a stream of a key", counters: []string{"g/b"}, stream: "/v1/groups/g/watch?key=b"},
		{name: "a stream of groups", counters: []string{"g/a", "g/b", "h/a"}, stream: "/v1/watch?group=g&group=h"},
		{name: "group", counters: []string{"g/a", "g/b"}, request: get("/v1/groups/g/watch?wait=2s", "after")},
		{name: "key", counters: []string{"g/b"}, request: get("/v1/groups/g/watch?wait=2s&key=b", "after")},
		{name: "groups", counters: []string{"g/a", "g/b", "h/a"}, request: get("/v1/watch?group=g&group=h&wait=3s", "cursor")},
		{name: "groups and keys", counters: []string{"g/b", "h/a"}, request: func(n *clustertest.Node, position string) clustertest.Reply {
			body := `{"groups":[{"group":"h"},{"group":"g","keys":["b"]}]`
			if position != "" {
				body += `,"cursor":"` + position + `"`
			}
			return n.Do("POST", "/v1/watch?wait=1s", body+"}")
		}},
		{name: "a prefix", counters: []string{"g/a", "g/b"}, list: "/v1/groups?counters=true&prefix=g", request: func(n *clustertest.Node, position string) clustertest.Reply {
			return n.Do("GET", "/v1/watch?prefix=g&wait=2s&cursor="+cmp.Or(position, "0"), "")
		}},
		{name: "a stream of everything", counters: []string{"g/a", "g/b", "h/a"}, list: "/v1/groups?counters=true", stream: "/v1/watch?prefix=&cursor=0"},
	}
}

// watchReply is the reply to any long poll and the message of any stream.
type watchReply struct {
	Revision uint64
	Cursor   string
	Events   []event
}

type event struct {
	Revision         uint64
	Type, Group, Key string
	Value            int64
	Counters         map[string]int64
}

// run watches until it has received the last change, or an event is wrong.
func (w *watcher) run(c *clustertest.Cluster, until func() (int64, bool)) {
	for !w.done(until) {
		running := c.Running()
		if len(running) == 0 {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		served, err := w.watch(running[w.rand.IntN(len(running))], until)
		if err == nil && !served && w.target.list != "" {
			err = w.relist(running[w.rand.IntN(len(running))])
		}
		if err != nil {
			w.mu.Lock()
			w.err = err
			w.mu.Unlock()
			return
		}
		if !served {
			time.Sleep(10 * time.Millisecond) // the node is stopped or stopping
		}
	}
}

// watch polls a node once, or reads a stream for some time.
func (w *watcher) watch(n *clustertest.Node, until func() (int64, bool)) (served bool, err error) {
	if w.target.stream != "" {
		return w.read(n, until)
	}
	reply := w.target.request(n, w.position)
	if !reply.OK() {
		return false, nil
	}
	position, err := w.receive(reply.Body)
	if err != nil {
		return true, fmt.Errorf("%w\nin %s\nafter %q", err, reply.Body, w.position)
	}
	w.position = position
	return true, nil
}

// read reads a random number of messages from a stream that continues after the last ID,
// which may be from another node.
func (w *watcher) read(n *clustertest.Node, until func() (int64, bool)) (served bool, err error) {
	received, limit := 0, 1+w.rand.IntN(300)
	served = n.Stream(w.target.stream, w.position, func(m clustertest.Message) bool {
		var position string
		if position, err = w.receive([]byte(m.Data)); err == nil && position != m.ID {
			err = fmt.Errorf("the ID is %q, and the position %q", m.ID, position)
		}
		if err != nil {
			err = fmt.Errorf("%w\nin %+v\nafter %q", err, m, w.position)
			return false
		}
		w.position = m.ID
		received++
		return received < limit && !w.done(until)
	})
	if received > 0 {
		w.all.stream(received < limit && !w.done(until))
	}
	return served, err
}

// relist lists the groups and continues from there, if the node no longer has the events after the
// position.
func (w *watcher) relist(n *clustertest.Node) error {
	if reply := n.Do("GET", "/v1/watch?prefix=&wait=0s&cursor="+cmp.Or(w.position, "0"), ""); reply.Status != http.StatusGone {
		return nil
	}
	reply := n.Do("GET", w.target.list, "")
	var page struct {
		Revision uint64
		Groups   []event
	}
	if !reply.OK() {
		return nil
	}
	if err := json.Unmarshal(reply.Body, &page); err != nil {
		return err
	}
	for _, group := range page.Groups { // so few groups are read at one revision
		group.Revision = page.Revision
		if err := w.receiveReset(group); err != nil {
			return err
		}
	}
	w.position = fmt.Sprint(page.Revision)
	return w.advance()
}

func (w *watcher) done(until func() (int64, bool)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	last, known := until()
	return known && w.last >= last
}

// receive checks a reply or message and returns its position.
func (w *watcher) receive(body []byte) (position string, err error) {
	var got watchReply
	if err := json.Unmarshal(body, &got); err != nil {
		return "", err
	}
	for rest := got.Events; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Revision == rest[0].Revision {
			n++
		}
		if err := w.receiveRevision(rest[:n]); err != nil {
			return "", err
		}
		rest = rest[n:]
	}
	return got.Cursor, nil
}

// receiveRevision checks the events of one revision: a whole change, resets, or resets of
// some groups followed by the rest of the change.
func (w *watcher) receiveRevision(events []event) error {
	named := make(map[string]int64)
	for _, e := range events {
		if e.Type == "reset" {
			if err := w.receiveReset(e); err != nil {
				return err
			}
			continue
		}
		name := e.Group + "/" + e.Key
		if _, found := named[name]; found || e.Value != w.seen[name]+1 || !slices.Contains(w.target.counters, name) {
			return fmt.Errorf("%s became %d at revision %d, but was %d", name, e.Value, e.Revision, w.seen[name])
		}
		if err := w.all.change(e.Value, e.Revision); err != nil {
			return err
		}
		named[name], w.seen[name] = e.Value, e.Value
	}
	return w.advance()
}

func (w *watcher) receiveReset(e event) error {
	for _, name := range w.target.counters {
		group, key, _ := strings.Cut(name, "/")
		if group != e.Group {
			continue
		}
		value := e.Counters[key]
		if value < w.seen[name] {
			return fmt.Errorf("a reset at revision %d changes %s from %d back to %d", e.Revision, name, w.seen[name], value)
		}
		if err := w.all.reset(e.Revision, value, w.position == ""); err != nil {
			return err
		}
		w.seen[name] = value
	}
	return nil
}

// advance checks that no change was received in part, and updates last.
func (w *watcher) advance() error {
	values := make(map[string]int64) // by group
	last := int64(-1)
	for _, name := range w.target.counters {
		group, _, _ := strings.Cut(name, "/")
		if other, found := values[group]; found && other != w.seen[name] {
			return fmt.Errorf("part of a change: %v", w.seen)
		}
		values[group] = w.seen[name]
		if last < 0 || w.seen[name] < last {
			last = w.seen[name]
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = last
	return nil
}

// scenario runs watchers and a writer while faults are injected. It checks that the
// watchers have received all changes, and returns what they have received.
func scenario(t *testing.T, c *clustertest.Cluster, seed uint64, faults func(*rand.Rand)) *observations {
	t.Helper()
	all := newObservations()
	var (
		watchers []*watcher
		ended    sync.WaitGroup
		mu       sync.Mutex
		final    int64 = -1 // the number of the last change, or -1 before it is known
	)
	until := func() (int64, bool) {
		mu.Lock()
		defer mu.Unlock()
		return final, final >= 0
	}
	for i, target := range append(watchTargets(), watchTargets()...) {
		w := &watcher{target: target, all: all, rand: rand.New(rand.NewPCG(seed, uint64(i))), seen: make(map[string]int64)}
		watchers = append(watchers, w)
		ended.Go(func() { w.run(c, until) })
	}
	stop := make(chan struct{})
	written := make(chan struct{})
	go func() {
		defer close(written)
		write(c, rand.New(rand.NewPCG(seed, 100)), stop)
	}()
	faults(rand.New(rand.NewPCG(seed, 200)))
	close(stop)
	<-written
	c.WaitAgree()
	last := c.WaitLeader().Read("g").Counters["a"]
	mu.Lock()
	final = last
	mu.Unlock()
	done := make(chan struct{})
	go func() { ended.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
	}
	for _, w := range watchers {
		w.mu.Lock()
		if w.err != nil || w.last != last {
			t.Errorf("the watcher of %s has received %d of %d changes: %v", w.target.name, w.last, last, w.err)
		}
		w.mu.Unlock()
	}
	all.check(t)
	t.Logf("%d changes, %d resets, %d streams, %d of them broken", last, all.resetCount, all.streams, all.broken)
	if all.streams < 20 || all.broken == 0 {
		t.Error("there were too few streams for a test")
	}
	return all
}

// write makes changes on random nodes until stop is closed. Some requests fail, but their
// changes may be made.
func write(c *clustertest.Cluster, random *rand.Rand, stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(time.Duration(random.IntN(20)) * time.Millisecond):
		}
		if running := c.Running(); len(running) > 0 {
			running[random.IntN(len(running))].Do("POST", "/v1/batch", change)
		}
	}
}

var seeds = flag.Int("seeds", 1, "how many random schedules of faults the watchers meet")

// TestWatchersMissNothing: nodes that keep all events never reset a watcher, whatever
// happens to leaders, connections and processes.
func TestWatchersMissNothing(t *testing.T) {
	for _, seed := range need.Seeds(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				all := scenario(t, c, seed, func(random *rand.Rand) {
					for _, i := range random.Perm(need.ByTier(6, 12)) {
						injectFault(c, random, i)
					}
				})
				if all.resetCount > 0 {
					t.Errorf("%d resets were not necessary", all.resetCount)
				}
			})
		})
	}
}

// TestWatchersDetectErrors: the watchers of the other tests refuse replies that must not
// follow the changes 1 and 2.
func TestWatchersDetectErrors(t *testing.T) {
	reply := func(revision, a, b int) string {
		return fmt.Sprintf(`{"group":"g","revision":%d,"events":[{"revision":%[1]d,"type":"increase","group":"g","key":"a","value":%d},{"revision":%[1]d,"type":"increase","group":"g","key":"b","value":%d}]}`, revision, a, b)
	}
	for name, c := range map[string]struct {
		body  string
		wrong bool
	}{
		"the next change":     {reply(7, 3, 3), false},
		"a missing change":    {reply(7, 4, 4), true},
		"a repeated change":   {reply(6, 2, 2), true},
		"part of a change":    {`{"group":"g","revision":7,"events":[{"revision":7,"type":"increase","group":"g","key":"a","value":3}]}`, true},
		"a reset to the past": {`{"group":"g","revision":7,"events":[{"revision":7,"type":"reset","group":"g","counters":{"a":1,"b":1}}]}`, true},
		"another group":       {`{"group":"g","revision":7,"events":[{"revision":7,"type":"increase","group":"h","key":"a","value":1}]}`, true},
	} {
		w := &watcher{target: watchTargets()[0], all: newObservations(), seen: make(map[string]int64)}
		for i, body := range []string{reply(5, 1, 1), reply(6, 2, 2)} {
			if _, err := w.receive([]byte(body)); err != nil {
				t.Fatal(i, err)
			}
		}
		if _, err := w.receive([]byte(c.body)); (err != nil) != c.wrong {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestWatchersAreResetAfterGaps: if nodes keep few events, or restore a snapshot, watchers
// get resets, each with the state at its revision.
func TestWatchersAreResetAfterGaps(t *testing.T) {
	need.Slow(t)
	small := func(config *server.Config) {
		config.WatchEventsMax = 14
		config.SnapshotInterval = 200 * time.Millisecond
		config.SnapshotThreshold = 50
		config.TrailingLogs = 10
	}
	for _, seed := range need.Seeds(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
				all := scenario(t, c, seed, func(random *rand.Rand) {
					for _, i := range random.Perm(12) {
						injectFault(c, random, i)
					}
				})
				if all.resetCount == 0 {
					t.Error("there was no reset, so nothing was tested")
				}
			})
		})
	}
}

// injectFault injects a fault and waits until the cluster has recovered. Its number chooses the
// kind, so that every schedule has a crash, which breaks streams.
func injectFault(c *clustertest.Cluster, random *rand.Rand, number int) {
	nodes := c.Nodes()
	victim := nodes[random.IntN(len(nodes))]
	switch number % 3 {
	case 0:
		c.WaitLeader().TransferLeadership("")
	case 1:
		c.Isolate(victim)
		time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
		c.Heal()
	case 2:
		victim.Crash()
		time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
		victim.Disk().Heal()
		victim.Start()
	}
	c.WaitLeader()
	time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
}

// TestRestartedNodeResumes: a watch can continue after a restart of its node.
func TestRestartedNodeResumes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node("n1")
		first := n.Increase("g", "a", 1).Revision
		second := n.Increase("g", "a", 1).Revision
		n.Restart()
		c.WaitLeader()
		var got watchReply
		reply := n.Do("GET", fmt.Sprintf("/v1/groups/g/watch?after=%d", first), "")
		if err := json.Unmarshal(reply.Body, &got); err != nil || len(got.Events) != 1 || got.Events[0].Revision != second || got.Events[0].Type != "increase" {
			t.Errorf("got %v", reply)
		}
	})
}

func TestConfirmsAreSentOnlyOnRequest(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		n.Increase("g", "seats", 5)
		held := n.Do("POST", "/v1/groups/g/counters/seats/decrease", `{"value":2,"hold":"h","ttl":"1m"}`).Revision
		n.Do("POST", "/v1/batch", `{"operations":[{"op":"confirm","group":"g","hold":"h"},{"op":"increase","group":"g","counters":{"sold":1}}]}`)
		const sold, confirmed = "{increase sold  1 1 0}", "{confirm seats h 3 0 -2}"
		for _, target := range []string{"/v1/groups/g/watch?after=%d", "/v1/watch?prefix=g&cursor=%d"} {
			for query, want := range map[string]string{"": sold, "&confirms=false": sold, "&confirms=true": confirmed + " " + sold} {
				var got struct {
					Events []struct {
						Type, Key, Hold      string
						Value, Delta, Amount int64
					}
				}
				reply := n.Do("GET", fmt.Sprintf(target, held)+query, "")
				if err := json.Unmarshal(reply.Body, &got); err != nil || fmt.Sprint(got.Events) != "["+want+"]" {
					t.Errorf("%s%s: got %v, want %s", target, query, reply, want)
				}
			}
		}
	})
}

// TestNodeThatHasAppliedNothingSendsNoReset: the reset would say that the group has no counters.
func TestNodeThatHasAppliedNothingSendsNoReset(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		n.Increase("g", "a", 1)
		n.Crash()
		c.Isolate(n)
		n.Start()
		if reply := n.Do("GET", "/v1/groups/g/watch", ""); reply.Code != "no_leader" {
			t.Errorf("%v, want no_leader", reply)
		}
	})
}

// TestFollowerIsWaitedFor: a follower that is behind does not answer a watch until it has
// reached its position.
func TestFollowerIsWaitedFor(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		behind := c.Others(leader)[0]
		c.WaitAgree()
		c.Isolate(behind)
		leader.Increase("g", "a", 1)
		read := leader.Read("g")
		replies := make(chan clustertest.Reply, 1)
		go func() { replies <- behind.Do("GET", fmt.Sprintf("/v1/groups/g/watch?after=%d", read.Revision), "") }()
		time.Sleep(2 * time.Second)
		if len(replies) > 0 {
			t.Fatalf("a follower that is behind answered: %v", <-replies)
		}
		c.Heal()
		c.WaitAgree()
		last := c.WaitLeader().Increase("g", "a", 1)
		var got watchReply
		reply := <-replies
		if err := json.Unmarshal(reply.Body, &got); err != nil || len(got.Events) != 1 || got.Events[0].Revision != last.Revision || got.Events[0].Value != 2 {
			t.Errorf("got %v, want the change of revision %d", reply, last.Revision)
		}
	})
}

// TestStopAnswersWatchers: a clean stop answers waiting watchers at once.
func TestStopAnswersWatchers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node("n1")
		revision := n.Increase("g", "a", 1).Revision
		answered := make(chan *httptest.ResponseRecorder, 1)
		go func() {
			// Without a connection, because that would end at the same moment.
			w := httptest.NewRecorder()
			n.Process().Handler().ServeHTTP(w, httptest.NewRequest("GET", "/v1/groups/g/watch?after=now&wait=5m", nil))
			answered <- w
		}()
		time.Sleep(time.Second)
		began := time.Now()
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		w := <-answered
		want := fmt.Sprintf(`{"group":"g","revision":%d,"cursor":"%[1]d-`, revision)
		if took := time.Since(began); w.Code != 200 || !strings.HasPrefix(w.Body.String(), want) || !strings.Contains(w.Body.String(), `"events":[]`) || took > 100*time.Millisecond {
			t.Errorf("after %v: %d %s", took, w.Code, w.Body)
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
		if got := n.Do("GET", "/v1/groups/g/watch?after=now", ""); got.OK() {
			t.Errorf("a stopped node answered: %v", got)
		}
	})
}
