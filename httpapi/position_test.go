package httpapi_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/httpapi"
)

// TestPositionNotReached: if this node is behind the rest of the cluster, a watch waits
// until it reaches the position, and gets only later events.
func TestPositionNotReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		a.backend.publisher = nil
		for range 3 {
			a.increase("g", "x") // revisions 101 to 103, on another node
		}
		waiting := a.poll("/v1/groups/g/watch?after=103")
		for revision := uint64(101); revision <= 104; revision++ {
			synctest.Wait()
			if len(waiting) > 0 {
				t.Fatalf("got %s", (<-waiting).body)
			}
			time.Sleep(time.Second)
			a.hub.Publish(revision, []counter.Event{{Revision: revision, Kind: counter.Set, Group: "g", Key: "x"}})
		}
		if got := <-waiting; !strings.HasPrefix(got.body, `{"group":"g","revision":104,"cursor":"104","events":[{"revision":104,`) {
			t.Errorf("got %s", got.body)
		}
	})
}

// TestPositionOfAnotherCluster: a client can have the position of a cluster that was
// lost. It must not wait until the new cluster has come as far.
func TestPositionOfAnotherCluster(t *testing.T) {
	lost, a := newAPI(t), newAPI(t)
	for range 3 {
		lost.increase("g", "x")
	}
	cursor := lost.get("/v1/watch?group=g&group=h").many().Cursor
	a.increase("g", "x")
	a.get("/v1/groups/g/watch?after=103").is(200, `{"group":"g","revision":101,"cursor":"101","events":[{"type":"reset","group":"g","revision":101,"counters":{"x":1}}]}`+"\n")
	for _, groups := range []string{"group=g&group=h", "group=g&group=other"} {
		got := a.get("/v1/watch?" + groups + "&cursor=" + cursor).many()
		if len(got.Events) != 2 || a.get("/v1/watch?wait=0s&"+groups+"&cursor="+got.Cursor).many().kinds() != "" {
			t.Errorf("%s: %s", groups, got.kinds())
		}
	}
	a.backend.fail = func(context.Context) error { return counter.Errorf(counter.NoLeader, "nobody can tell") }
	a.get("/v1/groups/g/watch?after=103&wait=0s").problem(counter.NoLeader)
}

// TestAnotherClusterIsFurther: another cluster has taken the place of the one that a client has
// watched, and its log is longer. The client must not miss the changes up to its position.
func TestAnotherClusterIsFurther(t *testing.T) {
	clusterID := func(id string) func(*httpapi.Config) {
		return func(c *httpapi.Config) { c.ClusterID = func() string { return id } }
	}
	const threeMore = "g increase x, g increase x, g increase x"
	lost, a := newAPI(t, clusterID("lost")), newAPI(t, clusterID("new"))
	lost.increase("g", "x")
	position := lost.get("/v1/watch?prefix=&wait=0s").many().Cursor
	cursor := lost.get("/v1/watch?group=g&group=h").many().Cursor
	for range 3 {
		a.increase("g", "x")
		lost.increase("g", "x")
	}

	if got := lost.get("/v1/groups/g/watch?after=" + position).many(); got.kinds() != threeMore {
		t.Errorf("a group in the same cluster: %s", got.kinds())
	}
	if got := lost.get("/v1/watch?prefix=&cursor=" + position).many(); got.kinds() != threeMore {
		t.Errorf("a prefix in the same cluster: %s", got.kinds())
	}
	if got := lost.get("/v1/watch?group=g&group=h&cursor=" + cursor).many(); got.kinds() != threeMore {
		t.Errorf("groups in the same cluster: %s", got.kinds())
	}

	next := a.get("/v1/groups/g/watch?after=" + position).many()
	if next.kinds() != "g reset" || a.get("/v1/groups/g/watch?wait=0s&after="+next.Cursor).many().kinds() != "" {
		t.Errorf("a group in another cluster: %s", next.kinds())
	}
	if got := a.get("/v1/watch?group=g&group=h&cursor=" + cursor).many(); got.kinds() != "g reset, h reset" {
		t.Errorf("groups in another cluster: %s", got.kinds())
	}
	a.get("/v1/watch?prefix=&cursor=" + position).problem(counter.PositionTooOld)
}

// TestCursorsWithoutACluster: earlier builds gave clients cursors and positions that do not name the
// cluster.
func TestCursorsWithoutACluster(t *testing.T) {
	known := ""
	a := newAPI(t, func(c *httpapi.Config) { c.ClusterID = func() string { return known } })
	a.increase("g", "x")
	cursor := a.get("/v1/watch?group=g&group=h").many().Cursor
	known = "cluster"
	a.increase("g", "x")
	for _, target := range []string{"/v1/watch?group=g&group=h&cursor=" + cursor, "/v1/watch?prefix=&cursor=101", "/v1/groups/g/watch?after=101"} {
		if got := a.get(target).many(); got.kinds() != "g increase x" {
			t.Errorf("%s: %s", target, got.kinds())
		}
	}
}

// TestClusterIsNotKnownYet: a node that has just started may not know its cluster. It must not take a
// cursor for that of another cluster, because its state is older than what the client knows.
func TestClusterIsNotKnownYet(t *testing.T) {
	known := "cluster"
	a := newAPI(t, func(c *httpapi.Config) { c.ClusterID = func() string { return known } })
	a.increase("g", "x")
	target := "/v1/watch?group=g&group=h&cursor=" + a.get("/v1/watch?group=g&group=h").many().Cursor
	known = ""
	a.get(target).problem(counter.NoLeader)
	known = "cluster"
	a.increase("g", "x")
	if got := a.get(target).many(); got.kinds() != "g increase x" {
		t.Errorf("once the cluster is known: %s", got.kinds())
	}
}

// TestPositionKeepsItsCluster: a client reconnects while a new cluster starts in the place of the one
// that it has watched. If it got its position back without the cluster, it would miss the first
// changes of the new one.
func TestPositionKeepsItsCluster(t *testing.T) {
	lost := newAPI(t, func(c *httpapi.Config) { c.ClusterID = func() string { return "lost" } })
	lost.increase("g", "x")
	position := lost.get("/v1/watch?prefix=&wait=0s").many().Cursor

	starting := newAPI(t)
	starting.backend.fail = func(context.Context) error { return counter.Errorf(counter.NoLeader, "there is no cluster yet") }
	starting.get("/v1/groups/g/watch?wait=0s&after=" + position).problem(counter.NoLeader)
	starting.get("/v1/watch?prefix=&wait=0s&cursor=" + position).problem(counter.NoLeader)
}

// TestGroupIsAddedOnANodeThatIsBehind: the state of a new group must not be older than
// what the client knows of the others. The watch waits for the node, and fails after a
// while.
func TestGroupIsAddedOnANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		behind := newAPI(t)
		behind.backend.publisher = nil
		for range 3 {
			behind.increase("a", "x") // revisions 101 to 103, on another node
		}
		ahead := newAPI(t)
		for range 3 {
			ahead.increase("a", "x")
		}
		target := "/v1/watch?wait=0s&group=a&group=b&cursor=" + ahead.get("/v1/watch?group=a").many().Cursor
		refused := <-behind.poll(target)
		if refused.problem(counter.Overloaded); refused.took != httpapi.DefaultRequestTimeout || refused.header.Get("Retry-After") == "" {
			t.Errorf("after %v: %v", refused.took, refused.header)
		}
		waiting := behind.poll(target)
		for revision := uint64(101); revision <= 103; revision++ {
			synctest.Wait()
			if len(waiting) > 0 {
				t.Fatalf("got %s", (<-waiting).body)
			}
			time.Sleep(time.Second)
			behind.hub.Publish(revision, nil)
		}
		if got := (<-waiting).many(); got.kinds() != "b reset" {
			t.Errorf("got %s", got.kinds())
		}
	})
}

// TestAllGroupsAreResetOnANodeThatIsBehind: a cursor may cover none of the groups, although the client
// has watched them. An older state would be followed by events that the client already has.
func TestAllGroupsAreResetOnANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead, behind := newAPI(t), newAPI(t)
		behind.backend.fail = func(context.Context) error { return counter.Errorf(counter.NoLeader, "this node is cut off") }
		ahead.increase("g0", "x")
		var groups []string
		for i := range 500 {
			groups = append(groups, fmt.Sprintf("group=g%d", i))
		}
		cursor := ahead.get("/v1/watch?" + strings.Join(groups, "&")).many().Cursor
		target := "/v1/watch?wait=0s&group=g0&cursor=" + cursor
		behind.get(target).problem(counter.NoLeader)

		behind.backend.fail = nil
		behind.increase("g0", "x")
		if got := behind.get(target).many(); got.kinds() != "g0 reset" {
			t.Errorf("once the node has caught up: %s", got.kinds())
		}
	})
}

func TestWatchOfAGroupTakesItsCursor(t *testing.T) {
	a := newAPI(t)
	a.increase("g", "x")
	a.increase("g", "x")
	want := a.get("/v1/groups/g/watch?after=101").body
	a.get("/v1/groups/g/watch?cursor=101").is(200, want)
	a.get("/v1/groups/g/watch?after=now&cursor=101").is(200, want)
	a.get("/v1/groups/g/watch?cursor=soon").problem(counter.InvalidRequest)
}
