package cluster_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// In these tests, one user does what could hurt the others.

// fullGroups returns batches that fill groups with counters with the longest keys. Each batch
// has nearly the largest possible body.
func fullGroups(groups int) (batches []string) {
	var operations []string
	for g := range groups {
		var counters []string
		for k := range counter.GroupCountersMax {
			counters = append(counters, fmt.Sprintf(`"%s%c":1`, strings.Repeat("😀", counter.KeyCharactersMax-1), 'a'+k))
		}
		operations = append(operations, fmt.Sprintf(`{"op":"set","group":"full%d","counters":{%s}}`, g, strings.Join(counters, ",")))
		if len(operations) == 95 || g == groups-1 {
			batches = append(batches, batchOf(operations))
			operations = nil
		}
	}
	return batches
}

func batchOf(operations []string) string {
	return `{"operations":[` + strings.Join(operations, ",") + `]}`
}

// TestLargestReplies makes the changes with the largest results through a
// follower, and repeats them.
func TestLargestReplies(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		from := c.Others(c.WaitLeader())[0]
		batches := fullGroups(counter.BatchOperationsMax)
		largest := strings.ReplaceAll(batches[0], `"set"`, `"increase"`)
		for _, batch := range batches {
			if reply := from.Do(http.MethodPost, "/v1/batch", batch); !reply.OK() {
				t.Fatal(reply.Code, reply.Detail)
			}
		}
		var erase []string
		for g := range counter.BatchOperationsMax {
			erase = append(erase, fmt.Sprintf(`{"op":"delete","group":"full%d","all":true}`, g))
		}
		for name, body := range map[string]string{"increase": largest, "delete all": batchOf(erase)} {
			header := map[string]string{"Idempotency-Key": newKey(time.Now())}
			for attempt := range 2 {
				reply := from.DoWith(header, http.MethodPost, "/v1/batch", body)
				if !reply.OK() || reply.Replayed != (attempt == 1) {
					t.Errorf("%s, attempt %d: %d %s %s", name, attempt, reply.Status, reply.Code, reply.Detail)
				}
			}
		}
	})
}

// TestLimitedBatchesAreSmall sends batches of users with and without a call limit.
func TestLimitedBatchesAreSmall(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		operationsMax := server.Default().UserOperationsMax
		send := func(n *clustertest.Node, user string, operations int) clustertest.Reply {
			body := batchOf(slices.Repeat([]string{`{"op":"increase","group":"g","counters":{"a":1}}`}, operations))
			return n.DoWith(map[string]string{"X-Tally-User": user}, http.MethodPost, "/v1/batch", body)
		}
		for i, n := range c.Nodes() {
			if reply := send(n, "ann", operationsMax+1); reply.Code != counter.BodyTooLarge || !reply.Definite {
				t.Errorf("one operation too many: %v", reply)
			}
			wantAdmitted(t, send(n, "ann", operationsMax), "mutations", callsMax-1-i) // the refused batch is not counted
			if reply := send(n, "", operationsMax+1); !reply.OK() {
				t.Errorf("a caller without a limit: %v", reply)
			}
		}
	})
}

// TestFullState fills the memory for counters. New counters are refused until there is room again,
// and everything else continues.
func TestFullState(t *testing.T) {
	const bytesMax = 100 << 10
	small := func(config *server.Config) { config.StateBytesMax = bytesMax }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		mustIncrease(t, c.Node("n1"), 1)
		add := func(n *clustertest.Node, i int) clustertest.Reply {
			return n.Set(fmt.Sprint("g", i), strings.Repeat("x", 100), 1)
		}
		added := 0
		var refused clustertest.Reply
		for refused = add(c.Node("n1"), 0); refused.OK(); refused = add(c.Nodes()[added%3], added) {
			added++
		}
		if refused.Code != counter.StateFull || !refused.Definite || !strings.Contains(refused.Detail, "--state-bytes-max") {
			t.Fatalf("after %d groups: %v", added, refused)
		}
		if got := c.WaitLeader().Machine().Bytes(); got < bytesMax || got > bytesMax+1000 {
			t.Errorf("the counters take %d bytes, want about %d", got, bytesMax)
		}
		for _, n := range c.Nodes() {
			if reply := n.Set(group, "new", 1); reply.Code != counter.StateFull {
				t.Errorf("a new counter of a known group: %v", reply)
			}
			mustIncrease(t, n, 1)
		}
		if reply := c.Node("n2").Do(http.MethodDelete, "/v1/groups/g0/counters?all=true", ""); !reply.OK() {
			t.Errorf("a delete: %v", reply)
		}
		if reply := add(c.Node("n3"), added); !reply.OK() {
			t.Errorf("after a delete: %v", reply)
		}
		c.WaitAgree()
	})
}

// TestOneUserCannotFillTheState: users with a call limit are refused new counters before the memory is
// full, so that services can continue.
func TestOneUserCannotFillTheState(t *testing.T) {
	small := func(config *server.Config) { config.StateBytesMax = 100 << 10 }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node("n1")
		var reply clustertest.Reply
		for i := 0; reply.Code != counter.StateFull; i++ {
			body := fmt.Sprintf(`{"counters":{"%s":1}}`, strings.Repeat("x", 100))
			reply = n.DoWith(map[string]string{"X-Tally-User": fmt.Sprint("user", i)}, http.MethodPut, fmt.Sprintf("/v1/groups/u%d/counters", i), body)
			if !reply.OK() && reply.Code != counter.StateFull {
				t.Fatal(reply)
			}
		}
		for i := range 10 {
			if reply := n.Set(fmt.Sprint("s", i), "a", 1); !reply.OK() {
				t.Fatalf("a caller without a limit: %v", reply)
			}
		}
	})
}

func TestRefusalsForAFullStateCountAsCalls(t *testing.T) {
	small := func(config *server.Config) { config.StateBytesMax = 1 }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Others(c.WaitLeader())[0]
		mustIncrease(t, n, 1)
		codes := map[counter.Code]int{}
		for range 25 {
			codes[n.DoWith(map[string]string{"X-Tally-User": "ann"}, http.MethodPost, "/v1/groups/new/counters/a/increase", "").Code]++
		}
		if codes[counter.StateFull] != 20 || codes[counter.RateLimited] != 5 {
			t.Errorf("got %v", codes)
		}
	})
}

// TestRetryOnAFullState repeats the change that filled the state.
func TestRetryOnAFullState(t *testing.T) {
	small := func(config *server.Config) { config.StateBytesMax = 1 }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		id := newKey(time.Now())
		first := attempt(c.Node("n1"), id, 1)
		if !first.OK() {
			t.Fatal(first)
		}
		if reply := c.Node("n1").Do(http.MethodDelete, "/v1/groups/"+group+"/counters?all=true", ""); !reply.OK() {
			t.Fatal(reply)
		}
		if reply := c.Node("n1").Set("last", "a", 1); !reply.OK() {
			t.Fatal(reply)
		}
		for _, n := range c.Nodes() {
			wantReplayed(t, attempt(n, id, 1), first)
		}
	})
}

// TestWaitingForALeaderTakesNoMemory sends a large batch to a node that knows no leader. The node
// tries again every 20 ms and must not copy the batch each time.
func TestWaitingForALeaderTakesNoMemory(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n3 := c.Node("n3")
		c.Node("n1").TransferLeadership("n1")
		c.Isolate(n3)
		c.WaitFor("n3 to miss its leader", func() bool { return n3.LeaderID() == "" })
		batch := fullGroups(95)[0]
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if reply := n3.Do(http.MethodPost, "/v1/batch", batch); reply.Code != counter.NoLeader || !reply.Definite {
			t.Errorf("without a leader: %v", reply)
		}
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > uint64(20*len(batch)) {
			t.Errorf("%d bytes were allocated for a batch of %d", allocated, len(batch))
		}
	})
}

// TestWatchesDoNotReplaceReads reads the state of a group with every kind of watch.
func TestWatchesDoNotReplaceReads(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node("n1")
		mustIncrease(t, n, 1)
		header := map[string]string{"X-Tally-User": "ann"}
		queries := []string{"?wait=0s", "?after=now&wait=0s", "", "?after=1000000"}
		watch := func(i int) clustertest.Reply {
			return n.DoWith(header, http.MethodGet, "/v1/groups/"+group+"/watch"+queries[i%len(queries)], "")
		}
		for i := range callsMax {
			wantAdmitted(t, watch(i), "stale-reads", callsMax-1-i)
		}
		for i := range queries {
			wantRefused(t, watch(i), "stale-reads")
		}
		if reply := n.DoWith(header, http.MethodGet, "/v1/groups/"+group+"/watch?after=now&wait=1ms", ""); !reply.OK() {
			t.Errorf("a watch that waits for an event: %v", reply)
		}
	})
}

// TestOldPositionsDoNotReplaceReads watches again and again after the same position, which many
// changes follow.
func TestOldPositionsDoNotReplaceReads(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node("n1")
		mustIncrease(t, n, 1)
		before := n.Increase(group, key, 1).Revision
		batch := batchOf(slices.Repeat([]string{`{"op":"increase","group":"` + group + `","counters":{"a":1}}`}, 600))
		for range 2 {
			if reply := n.Do(http.MethodPost, "/v1/batch", batch); !reply.OK() {
				t.Fatal(reply)
			}
		}
		for user, query := range map[string]string{"ann": "", "bob": "&key=absent&wait=1ms"} {
			watch := func() clustertest.Reply {
				return n.DoWith(map[string]string{"X-Tally-User": user}, http.MethodGet, fmt.Sprintf("/v1/groups/%s/watch?after=%d%s", group, before, query), "")
			}
			for i := range callsMax {
				wantAdmitted(t, watch(), "stale-reads", callsMax-1-i)
			}
			wantRefused(t, watch(), "stale-reads")
		}
	})
}

// TestOneUserDoesEverything: one user fills the state and the table of idempotency keys, repeats large
// changes, takes all watches, and sends bodies that do not end, all at once. Meanwhile the leader
// crashes. Everybody else is served, their retries count once, and the memory stays bounded.
func TestOneUserDoesEverything(t *testing.T) {
	need.Slow(t)
	const (
		duration = 15 * time.Second
		users    = 5
		interval = callsWindow / 10 // a change and a retry each time
		retried  = 10               // changes later
		heapMax  = 512 << 20        // of three nodes
	)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), duration)
		defer cancel()
		var everybody sync.WaitGroup
		refusals := attack(ctx, t, c, &everybody)
		var changes atomic.Int64
		for user := range users {
			everybody.Go(func() {
				var headers []map[string]string
				var replies []clustertest.Reply
				for i := 0; ctx.Err() == nil; i++ {
					id := newKey(time.Now())
					if user == 0 {
						id = fmt.Sprint("key ", i)
					}
					headers = append(headers, map[string]string{"X-Tally-User": fmt.Sprint("user", user), "Idempotency-Key": id})
					replies = append(replies, served(c, i, headers[i]))
					if !replies[i].OK() {
						t.Errorf("a change of another user: %v", replies[i])
					}
					changes.Add(1)
					if i >= retried {
						wantReplayed(t, served(c, i+1, headers[i-retried]), replies[i-retried])
					}
					time.Sleep(interval)
				}
			})
		}
		var memory runtime.MemStats
		for second := 0; ctx.Err() == nil; second++ {
			if second == 7 {
				c.WaitLeader().Restart()
			}
			if runtime.ReadMemStats(&memory); memory.HeapAlloc > heapMax {
				t.Errorf("%d MiB of memory are used", memory.HeapAlloc>>20)
			}
			time.Sleep(time.Second)
		}
		everybody.Wait()
		time.Sleep(time.Second) // net/http keeps goroutines for half a second after an aborted request
		c.WaitAgree()
		if got := c.Node("n1").Read(group).Counters[key]; got != changes.Load() {
			t.Errorf("%d changes gave %d", changes.Load(), got)
		}
		for _, code := range []counter.Code{counter.RateLimited, counter.TooManyWatchers, counter.Overloaded} {
			if _, found := refusals.Load(code); !found {
				t.Errorf("the attack was never refused as %s", code)
			}
		}
		time.Sleep(time.Second) // net/http waits before it closes connections with an unread request
	})
}

// served makes a change at the first node that runs, beginning with number i.
func served(c *clustertest.Cluster, i int, header map[string]string) (reply clustertest.Reply) {
	for ; reply.Status == 0; i++ {
		reply = attemptAs(c.Nodes()[i%3], header, 1)
	}
	return reply
}

// attack does everything at once that one user could do to hurt the others, until ctx ends. It
// returns the codes of all refusals.
func attack(ctx context.Context, t *testing.T, c *clustertest.Cluster, done *sync.WaitGroup) *sync.Map {
	t.Helper()
	const interval = callsWindow / callsMax
	var watched []string
	for i := range 1000 {
		watched = append(watched, fmt.Sprintf(`{"group":"g%d"}`, i))
	}
	watch := `{"groups":[` + strings.Join(watched, ",") + `]}`
	// Only a watch with a cursor waits, and so takes its groups from the user's limit for long.
	var first struct{ Cursor string }
	reply := c.WaitLeader().Do(http.MethodPost, "/v1/watch", watch)
	if err := json.Unmarshal(reply.Body, &first); err != nil || first.Cursor == "" {
		t.Fatalf("no cursor: %v", reply)
	}
	waiting := fmt.Sprintf(`{"cursor":%q,%s`, first.Cursor, watch[1:])
	large := fullGroups(server.Default().UserOperationsMax)[0]
	refusals := new(sync.Map)
	for _, n := range c.Nodes() {
		mallory := func(target, body, id string) {
			reply := n.DoWith(map[string]string{"X-Tally-User": "mallory", "Idempotency-Key": id}, http.MethodPost, target, body)
			refusals.Store(reply.Code, true)
		}
		repeat := func(act func(round int)) {
			done.Go(func() {
				for round := 0; ctx.Err() == nil; round++ {
					act(round)
					time.Sleep(interval)
				}
			})
		}
		repeat(func(round int) {
			id, body := newKey(time.Now().Add(55*time.Second)), strings.ReplaceAll(large, "full", fmt.Sprint(n.ID, "-", round, "-"))
			for range 3 {
				mallory("/v1/batch", body, id)
			}
		})
		for range 3 {
			repeat(func(int) { mallory("/v1/watch?wait=5s", waiting, "") })
		}
		repeat(func(int) { mallory("/v1/watch?wait=0s", watch, "") })
		repeat(func(int) {
			done.Go(func() { refusals.Store(unfinished(ctx, c, n), true) })
		})
	}
	return refusals
}

// unfinished begins a large request to the node, and returns the code of the reply.
func unfinished(ctx context.Context, c *clustertest.Cluster, n *clustertest.Node) counter.Code {
	conn, err := c.Network().Host("mallory").Dial(ctx, n.ID+":8101")
	if err != nil {
		return "" // the node does not run
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer conn.Close()
	_, _ = fmt.Fprint(conn, "POST /v1/batch HTTP/1.1\r\nHost: localhost\r\nX-Tally-User: mallory\r\nContent-Type: application/json\r\nContent-Length: 1000000\r\n\r\n")
	go func() { _, _ = conn.Write(make([]byte, 600_000)) }() // the node may refuse before it has read all
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	var problem struct{ Code counter.Code }
	_ = json.NewDecoder(response.Body).Decode(&problem)
	return problem.Code
}
