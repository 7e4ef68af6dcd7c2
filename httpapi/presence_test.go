package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
)

const (
	// soon is the time within which a viewer who has left must be out of the count.
	soon       = 4 * time.Second
	presentTTL = 12 * time.Second
)

func presentIn(group string) string {
	return fmt.Sprintf(`{"group":%q,"present":"viewers","ttl":%q}`, group, presentTTL)
}

func wantViewers(t *testing.T, n *clustertest.Node, group string, want int64) {
	t.Helper()
	if got := n.Read(group).Counters["viewers"]; got != want {
		t.Errorf("%s has %d viewers, want %d", group, got, want)
	}
}

// attend sends a query as a user, and returns the function that aborts the request.
func attend(t *testing.T, n *clustertest.Node, user, target, accept, group string) (abort func()) {
	ctx, abort := context.WithCancel(t.Context())
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, target, strings.NewReader(reads(presentIn(group))))
	r.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {accept}, identity.UserHeader: {user}}
	go n.Process().Handler().ServeHTTP(httptest.NewRecorder(), r)
	return abort
}

func attendOnStream(t *testing.T, n *clustertest.Node, user, group string) (leave func()) {
	return attend(t, n, user, "/v1/query", "text/event-stream", group)
}

func TestEachWayToEndAPresence(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
		p := pipePort(t, a.handler, 0)
		onSocket := func(end func(c *socketClient)) func(string) {
			return func(group string) {
				c := p.connect()
				c.send(`{"type":"auth","user":"ann"}`)
				c.want(`"ready"`)
				c.send(queryMessage(1, presentIn(group)))
				c.want(`"user":"ann"`)
				end(c)
			}
		}
		closeWith := func(code websocket.StatusCode) func(string) {
			return onSocket(func(c *socketClient) { _ = c.conn.Close(code, "") })
		}
		poll := func(group string) (version string) {
			return a.do("POST", "/v1/query?wait=0s", reads(presentIn(group)), identity.UserHeader, "ann").page().Version
		}
		abortPollAfter := func(d time.Duration) func(string) {
			return func(group string) {
				time.AfterFunc(d, attend(t, n, "ann", "/v1/query?wait=30s&version="+poll(group), "application/json", group))
			}
		}
		ways := []struct {
			name   string
			visit  func(group string)
			leaves bool
		}{
			{"closed-stream", func(group string) { time.AfterFunc(time.Second/2, attendOnStream(t, n, "ann", group)) }, true},
			{"aborted-poll", abortPollAfter(time.Second / 2), true},
			{"poll-aborted-early", abortPollAfter(50 * time.Millisecond), true},
			{"answered-poll", func(group string) { poll(group) }, false},
			{"ended-subscription", onSocket(func(c *socketClient) { c.send(endMessage(1)) }), true},
			{"normal-close", closeWith(websocket.StatusNormalClosure), true},
			{"closed-tab", closeWith(websocket.StatusGoingAway), true},
			{"close-without-code", closeWith(websocket.StatusNoStatusRcvd), true},
			{"client-gives-up", closeWith(4000), false},
			{"broken-socket", onSocket(func(c *socketClient) { _ = c.raw.Close() }), false},
			{"socket-ended-by-node", onSocket(func(c *socketClient) { c.send("nonsense") }), false},
		}
		for _, way := range ways {
			way.visit(way.name)
			time.Sleep(time.Second)
			wantViewers(t, n, way.name, 1)
			time.Sleep(soon - time.Second)
			if !way.leaves {
				wantViewers(t, n, way.name, 1)
				time.Sleep(presentTTL)
			}
			wantViewers(t, n, way.name, 0)
		}
	})
}

func TestSwipersDoNotInflateTheCount(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, _ *api) {
		defer attendOnStream(t, n, "ann", "room")()
		for i := range 50 { // five per second
			time.AfterFunc(time.Second/2, attendOnStream(t, n, fmt.Sprint("swiper", i), "room"))
			time.Sleep(200 * time.Millisecond)
		}
		if got := n.Read("room").Counters["viewers"]; got > 1+5*3 {
			t.Errorf("%d viewers, want only those of the last three seconds", got)
		}
		time.Sleep(soon)
		wantViewers(t, n, "room", 1)
	})
}

func TestViewerWithATabOnAnotherNodeStays(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		closeFirst := attendOnStream(t, c.Others(leader)[0], "ann", "room")
		closeSecond := attendOnStream(t, c.Others(leader)[1], "ann", "room")
		time.Sleep(time.Second / 2)
		closeFirst()
		time.Sleep(2700 * time.Millisecond) // the next regular renewal is still to come
		wantViewers(t, leader, "room", 1)
		closeSecond()
		time.Sleep(soon)
		wantViewers(t, leader, "room", 0)
	})
}

func TestTroubledNodeWithdrawsNobody(t *testing.T) {
	for name, trouble := range map[string]func(*clustertest.Cluster, *clustertest.Node){
		"drains":        func(_ *clustertest.Cluster, n *clustertest.Node) { n.Process().AnnounceStop() },
		"has no quorum": func(c *clustertest.Cluster, n *clustertest.Node) { c.Isolate(n) },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				n := c.Others(leader)[0]
				leave := attendOnStream(t, n, "ann", "room")
				time.Sleep(time.Second)
				trouble(c, n)
				time.Sleep(6 * time.Second)
				leave()
				c.Heal()
				time.Sleep(soon)
				wantViewers(t, leader, "room", 1)
			})
		})
	}
}

func TestViewerIsNotWithdrawnFromAClosedGroup(t *testing.T) {
	onStream(t, func(t *testing.T, s site) {
		s.setRules(strings.Replace(gatedRules, "ttl: 3s", "ttl: 60s", 1))
		p := pipePort(t, s.handler, 0)
		enter := func(user string) *socketClient {
			c := p.open(s.tokenOf(user))
			c.send(queryMessage(1, `{"group":"live:1","present":"viewers"}`))
			c.want(`"ttl"`)
			return c
		}
		ann, bob := enter("ann"), enter("bob")
		ann.send(endMessage(1))
		time.Sleep(soon)
		wantViewers(t, s.node, "live:1", 1)
		s.setOpen(0)
		bob.send(endMessage(1))
		time.Sleep(soon)
		wantViewers(t, s.node, "live:1", 1)
	})
}
