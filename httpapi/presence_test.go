package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/gobwas/ws"

	"tally/internal/access/identity"
	"tally/internal/testkit/audience"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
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

// wantViewersFor also finds a short dip.
func wantViewersFor(t *testing.T, n *clustertest.Node, group string, want int64, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end) && !t.Failed(); time.Sleep(50 * time.Millisecond) {
		wantViewers(t, n, group, want)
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

// A hundred viewers stay, and twenty more per second watch for half a second each.
func TestSwipersDoNotInflateTheCount(t *testing.T) {
	for name, headers := range map[string][]string{"direct": nil, "behind a proxy": throughProxy} {
		t.Run(name, func(t *testing.T) {
			onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
				p := pipePort(t, a.handler, 0)
				for i := range 100 {
					attendOnSocket(p, fmt.Sprint("viewer", i), headers...)
				}
				time.Sleep(soon)
				for i := range 100 {
					c := attendOnSocket(p, fmt.Sprint("swiper", i), headers...)
					time.AfterFunc(time.Second/2, func() { _ = c.conn.Close(websocket.StatusGoingAway, "") })
					time.Sleep(50 * time.Millisecond)
					if got := n.Read("room").Counters["viewers"]; got > 160 {
						t.Fatalf("%d viewers are counted where 110 watch", got)
					}
				}
				time.Sleep(soon)
				wantViewers(t, n, "room", 100)
			})
		})
	}
}

func TestViewerWithATabOnAnotherNodeStays(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		closeFirst := attendOnStream(t, c.Others(leader)[0], "ann", "room")
		closeSecond := attendOnStream(t, c.Others(leader)[1], "ann", "room")
		time.Sleep(time.Second / 2)
		closeFirst()
		wantViewersFor(t, leader, "room", 1, soon)
		closeSecond()
		time.Sleep(soon)
		wantViewers(t, leader, "room", 0)
	})
}

func TestTroubledNodeShortensNothing(t *testing.T) {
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

var throughProxy = []string{"X-Forwarded-For", "192.0.2.1"}

// attendOnSocket returns a socket that has not read since its first values. Its ttl is an hour.
func attendOnSocket(p port, user string, headers ...string) *socketClient {
	p.t.Helper()
	c, _ := p.handshake(headers...)
	c.send(fmt.Sprintf(`{"type":"auth","user":%q}`, user))
	c.want(`"ready"`)
	c.send(queryMessage(1, `{"group":"room","present":"viewers","ttl":"1h"}`))
	c.want(`"ttl"`)
	return c
}

func TestViewersFollowTheLaw(t *testing.T) {
	for seed := range need.ByTier[uint64](1, 8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				room := audience.Room{Group: "room", Seed: seed, Steps: 100}
				for _, n := range append(c.Others(leader), leader) {
					room.Doors = append(room.Doors, pipePort(t, n.Process().Handler(), 0).dial)
				}
				room.Reader = room.Doors[0]
				room.Play(t)
			})
		})
	}
}

func TestReloadOfAProxyCausesNoDip(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
		p := pipePort(t, a.handler, 0)
		ann, bob := attendOnSocket(p, "ann", throughProxy...), attendOnSocket(p, "bob", throughProxy...)
		time.Sleep(soon)
		attendOnSocket(p, "cy", throughProxy...) // through the new configuration
		_ = ann.conn.Close(websocket.StatusGoingAway, "")
		time.Sleep(100 * time.Millisecond)
		_ = bob.conn.Close(websocket.StatusGoingAway, "")
		wantViewersFor(t, n, "room", 3, 3*time.Second)
		attendOnSocket(p, "ann", throughProxy...)
		time.Sleep(soon - 3*time.Second)
		wantViewersFor(t, n, "room", 2, soon) // bob has not returned
	})
}

func TestSilentViewerLeaves(t *testing.T) {
	discard := func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }
	for name, silence := range map[string]func(net.Conn){
		"the pings notice":          discard,
		"the write timeout notices": func(net.Conn) {},
		"a proxy notices": func(conn net.Conn) {
			time.AfterFunc(13*time.Second, func() { _ = conn.Close() })
			discard(conn)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
				go silence(attendOnSocket(pipePort(t, a.handler, 0), "ann").raw)
				time.Sleep(30 * time.Second)
				wantViewers(t, n, "room", 1)
				time.Sleep(10 * time.Second)
				wantViewers(t, n, "room", 0)
			})
		})
	}
}

func TestOnlySilentSocketsWithAPresenceArePinged(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
		// countPings answers every so many of the pings that it counts.
		countPings := func(c *socketClient, every int64) *atomic.Int64 {
			pings := new(atomic.Int64)
			go func() {
				for header, err := ws.ReadHeader(c.raw); err == nil; header, err = ws.ReadHeader(c.raw) {
					_, _ = io.CopyN(io.Discard, c.raw, header.Length) // after an error, the next read fails too
					if header.OpCode == ws.OpPing && pings.Add(1)%every == 0 {
						_, _ = c.raw.Write(ws.MustCompileFrame(ws.MaskFrame(ws.NewPongFrame(nil))))
					}
				}
			}()
			return pings
		}
		p := pipePort(t, a.handler, 0)
		talker, reader := attendOnSocket(p, "talker"), attendOnSocket(p, "reader")
		reader.send(queryMessage(2, groupG))
		reader.want(`"id":2`)
		reader.send(endMessage(1))
		ofTalker, ofReader, ofSilent := countPings(talker, 1), countPings(reader, 1), countPings(attendOnSocket(p, "silent"), 1)
		countPings(attendOnSocket(p, "forgetful"), 2)
		for range 17 {
			time.Sleep(10 * time.Second)
			talker.send(endMessage(9))
		}
		if got := ofSilent.Load(); got < 8 || got > 10 || ofTalker.Load() != 0 || ofReader.Load() != 0 {
			t.Errorf("in 170 s, the silent viewer got %d pings, the talker %d, and the reader %d", got, ofTalker.Load(), ofReader.Load())
		}
		wantViewers(t, n, "room", 3)
	})
}

// A proxy takes all that the node sends, so a ping waits behind the updates that came before it.
func TestSlowViewerStaysBehindABacklog(t *testing.T) {
	const bytesPerSecond = 4000
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
		c := attendOnSocket(pipePort(t, a.handler, 0), "ann")
		for i := range 20 {
			n.Increase("g", fmt.Sprintf("%0100d", i), 1)
		}
		for id := 2; id < 22; id++ {
			c.send(queryMessage(id, groupG))
			c.want(fmt.Sprintf(`"id":%d`, id))
		}
		backlog := make(chan ws.Header, 10_000)
		go func() {
			defer close(backlog)
			for header, err := ws.ReadHeader(c.raw); err == nil; header, err = ws.ReadHeader(c.raw) {
				_, _ = io.CopyN(io.Discard, c.raw, header.Length) // after an error, the next read fails too
				backlog <- header
			}
		}()
		go func() {
			for header := range backlog {
				select {
				case <-time.After(time.Duration(header.Length) * time.Second / bytesPerSecond):
				case <-t.Context().Done():
					return
				}
				if header.OpCode == ws.OpPing {
					_, _ = c.raw.Write(ws.MustCompileFrame(ws.MaskFrame(ws.NewPongFrame(nil))))
				}
			}
		}()
		for range 100 {
			n.Increase("g", fmt.Sprintf("%0100d", 0), 1)
			time.Sleep(time.Second)
		}
		wantViewers(t, n, "room", 1)
		if len(backlog) < 1000 {
			t.Errorf("only %d frames wait, so the viewer is not slow", len(backlog))
		}
	})
}

func TestRemovedViewerIsNotBroughtBackByLeaving(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
		for _, remove := range []string{"/v1/groups/room/counters/viewers/contributions/ann", "/v1/groups/room/counters/viewers"} {
			attendOnSocket(pipePort(t, a.handler, 0), "ann").send(endMessage(1))
			a.do("DELETE", remove, "").ok()
			wantViewersFor(t, n, "room", 0, soon)
		}
		if got := n.Read("room").Counters; len(got) > 0 {
			t.Errorf("the deleted counter is back: %v", got)
		}
	})
}

func TestWaitingAudienceIsCountedWithinASecond(t *testing.T) {
	const open, create = `{"counters":{"open":1}}`, `{"counters":{"viewers":0}}`
	for _, writes := range [][]string{{open, create}, {create, open}} {
		onStream(t, func(t *testing.T, s site) {
			s.setRules(strings.Replace(gatedRules, "ttl: 3s", "ttl: 60s", 1))
			p := pipePort(t, s.handler, 0)
			var viewers []*socketClient
			entries := s.node.Machine().AppliedIndex()
			for i := range 3 {
				c := p.open(s.tokenOf(fmt.Sprint("viewer", i)))
				c.send(queryMessage(1, `{"group":"live:2","present":"viewers"}`))
				c.want(`"code":"group_closed"`)
				viewers = append(viewers, c)
			}
			for i, write := range writes {
				time.Sleep(time.Second)
				if got := s.node.Machine().AppliedIndex() - entries; got != uint64(i) {
					t.Errorf("the log has %d new entries after %d writes", got, i)
				}
				s.admin("PUT", "/v1/groups/live:2/counters", write)
			}
			opened := time.Now()
			for _, c := range viewers {
				c.want(`"changed"`, `"ttl"`)
			}
			wantViewers(t, s.node, "live:2", 3)
			if time.Since(opened) > time.Second {
				t.Errorf("the viewers were told after %v", time.Since(opened))
			}

			s.admin("DELETE", "/v1/groups/live:2/counters/viewers", "")
			time.Sleep(time.Second)
			s.admin("PUT", "/v1/groups/live:2/counters", create)
			time.Sleep(time.Second)
			wantViewers(t, s.node, "live:2", 3)
		})
	}
}
