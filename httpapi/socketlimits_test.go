package httpapi_test

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"tally/counter"
	"tally/internal/testkit/await"
)

func TestBadMessagesOfSockets(t *testing.T) {
	for _, test := range []struct {
		message string
		id      int64 // of the error; 0 if it ends the socket
		detail  string
	}{
		{``, 0, ""},
		{`[]`, 0, "send an object"},
		{`{}`, 0, `"type"`},
		{`{"type":"subscribe","id":2}`, 0, "not a type of message"},
		{`{"type":"auth","tokn":"x"}`, 0, `"token"`},
		{`{"type":"auth","token":""}`, 0, "leave it out"},
		{`{"type":"auth","token":"` + strings.Repeat("x", 32<<10+1) + `"}`, 0, "32768 bytes"},
		{`{"type":"auth","id":2}`, 0, `takes no "id"`},
		{`{"type":"end"}`, 0, `"id"`},
		{`{"type":"end","id":0}`, 0, "from 1"},
		{`{"type":"end","id":9007199254740992}`, 0, "from 1"},
		{queryMessage(1, groupG), 0, "in use"},
		{`{"type":"query","body":{}}`, 0, `"id"`},
		{`{"type":"query","id":2}`, 2, `"body"`},
		{`{"type":"query","id":2,"body":{}}`, 2, "reads nothing"},
		{`{"type":"query","id":2,"body":{"reads":[{"group":"\ud800"}]}}`, 2, ""},
		{`{"type":"query","id":2,"body":{},"confirms":true}`, 2, `takes no "confirms"`},
		{`{"type":"query","id":2,"body":{},"consistency":"fast"}`, 2, "neither"},
		{`{"type":"watch","id":2,"body":{}}`, 2, "no group is named"},
		{watchMessage(2, "g", "nonsense"), 2, "not a cursor"},
	} {
		onPipes(t, func(t *testing.T, a *api, p port) {
			c := p.open("")
			c.send(queryMessage(1, groupG))
			c.want(`"id":1`)
			c.send(test.message)
			if m := c.wantError(test.id, counter.InvalidRequest); !strings.Contains(m.Error.Detail, test.detail) {
				t.Errorf("%.100s got %s, want %s", test.message, m.text, test.detail)
			}
			if test.id == 0 {
				c.wantClose(websocket.StatusPolicyViolation)
				return
			}
			a.increase("g", "n")
			c.want(`"id":1`, `"n":1`)
		})
	}
}

// masked returns a client's frame with a short payload, and a mask of zeros.
func masked(first byte, payload string) string {
	return string([]byte{first, 0x80 | byte(len(payload)), 0, 0, 0, 0}) + payload
}

func TestFramesOfSockets(t *testing.T) {
	for frames, status := range map[string]websocket.StatusCode{
		"\x81\x02{}":         websocket.StatusProtocolError, // no mask
		masked(0xc1, "{}"):   websocket.StatusProtocolError, // compressed
		masked(0x80, "{}"):   websocket.StatusProtocolError, // continues nothing
		masked(0x81, "\xff"): websocket.StatusInvalidFramePayloadData,
		masked(0x88, ""):     websocket.StatusNormalClosure,

		masked(0x88, "\x03\xe9bye"):  websocket.StatusNormalClosure,
		masked(0x88, "\x13\x87"):     websocket.StatusNormalClosure, // 4999
		masked(0x88, "\x13\x88"):     websocket.StatusProtocolError, // 5000
		masked(0x88, "\x03\xed"):     websocket.StatusProtocolError, // 1005 is never sent
		masked(0x88, "\x03"):         websocket.StatusProtocolError,
		masked(0x88, "\x03\xe8\xff"): websocket.StatusInvalidFramePayloadData,
	} {
		onPipes(t, func(_ *testing.T, a *api, p port) {
			c := p.open("")
			_, _ = io.WriteString(c.raw, frames)
			c.wantClose(status)
			wantMetric(a, openSockets, 0)
		})
	}
	onPipes(t, func(t *testing.T, _ *api, p port) {
		c := p.connect()
		_, _ = io.WriteString(c.raw, masked(0x01, `{"type":`)+masked(0x8a, "")+masked(0x80, `"auth"}`))
		c.want(`"ready"`)
		pong := make(chan error, 1)
		go func() { pong <- c.conn.Ping(t.Context()) }()
		if m, err := c.read(); err != nil || m.Type != "progress" || <-pong != nil {
			t.Errorf("got %s and %v", m.text, err)
		}
		_ = c.conn.Write(t.Context(), websocket.MessageBinary, []byte("{}"))
		c.wantError(0, counter.InvalidRequest)
	})
}

func TestHandshakeWithTwoConnectionLines(t *testing.T) {
	onPipes(t, func(t *testing.T, _ *api, p port) {
		conn, _ := p.dial()
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET /v1/socket HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n"+
			"Connection: keep-alive\r\nConnection: Upgrade\r\n"+
			"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n")
		if response, _ := io.ReadAll(conn); !strings.HasPrefix(string(response), "HTTP/1.1 101 ") {
			t.Errorf("got %q", response)
		}
	})
}

func TestSizesOfMessages(t *testing.T) {
	padded := func(size int) string { return `{"type":"auth"}` + strings.Repeat(" ", size-len(`{"type":"auth"}`)) }
	onPipes(t, func(_ *testing.T, a *api, p port) {
		c := p.connect()
		c.send(padded(32<<10 + 1))
		c.wantError(0, counter.BodyTooLarge)
		c = p.connect()
		for _, size := range []int{32 << 10, 4 << 10, 4<<10 + 1, 4<<10 + 2, 1 << 20} {
			c.send(padded(size))
			c.want(`"ready"`)
		}
		c.send(padded(1<<20 + 1))
		c.wantError(0, counter.BodyTooLarge)
		c.wantClose(websocket.StatusMessageTooBig)
		wantMetric(a, "tally_http_body_bytes", 0)
	})
}

func TestTimesOfSockets(t *testing.T) {
	takes := func(t *testing.T, least, most time.Duration, what func()) {
		t.Helper()
		began := time.Now()
		what()
		if time.Since(began) < least || time.Since(began) > most {
			t.Errorf("it took %v, want %v to %v", time.Since(began), least, most)
		}
	}
	onPipes(t, func(t *testing.T, a *api, p port) {
		c := p.connect()
		takes(t, 5*time.Second, 5*time.Second, func() { c.wantError(0, counter.InvalidRequest) })
		time.Sleep(time.Second) // it does not confirm the end
		wantMetric(a, openSockets, 0)

		c = p.connect()
		c.send(queryMessage(1, groupG))
		c.want(`begin with`)

		c = p.open("")
		takes(t, 2*time.Minute, 2*time.Minute+10*time.Second, func() { c.wantClose(websocket.StatusNormalClosure) })

		c = p.open("")
		_, _ = io.WriteString(c.raw, masked(0x01, "{"))
		takes(t, 15*time.Second, 15*time.Second, func() { c.want("took too long") })

		c = p.open("")
		c.send(queryMessage(1, groupG))
		c.want(`"id":1`)
		for range 20 {
			takes(t, 8*time.Second, 10*time.Second, func() {
				if m, err := c.read(); m.text != `{"type":"progress"}` {
					t.Fatalf("got %s and %v", m.text, err)
				}
			})
		}
		takes(t, 2*time.Second-20*time.Millisecond, 2*time.Second, func() {
			for range 1200 {
				c.send(endMessage(2))
			}
		})
	})
}

func TestNumberOfSubscriptions(t *testing.T) {
	onPipes(t, func(t *testing.T, _ *api, p port) {
		c := p.open("")
		for id := 1; id <= 1000; id++ {
			c.send(queryMessage(id, groupG))
			c.want(`"results"`)
		}
		c.send(watchMessage(1001, "g", ""))
		if m := c.wantError(1001, counter.TooManyWatchers); !strings.Contains(m.text, "a socket can have") {
			t.Errorf("got %s", m.text)
		}
	})
}

func TestOnlySocketsWithoutSubscriptionsAreEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		p := pipePort(t, a.handler, 2)
		busy, idle := p.open(""), p.open("")
		busy.send(queryMessage(1, groupG))
		busy.want(`"id":1`)
		p.open("")
		if m, err := idle.read(); err == nil {
			t.Errorf("the idle socket got %s", m.text)
		}
		a.increase("g", "n")
		busy.want(`"n":1`)
	})
}

func TestSlowSocketSkipsValuesAndNoEvents(t *testing.T) {
	onPipes(t, func(t *testing.T, a *api, p port) {
		c := p.open("")
		c.send(queryMessage(1, groupG))
		c.want(`"id":1`)
		c.send(watchMessage(2, "g", ""))
		c.want(`"id":2`)
		for range 30 {
			a.increase("g", "n")
			time.Sleep(200 * time.Millisecond)
		}
		values, events := 0, 0
		for newest := false; !newest || events < 30; {
			if m := c.next(); m.ID == 1 {
				values, newest = values+1, strings.Contains(m.text, `"n":30`)
			} else if events++; !strings.Contains(m.text, fmt.Sprintf(`"value":%d,`, events)) {
				t.Fatalf("event %d is %s", events, m.text)
			}
		}
		if values > 2 {
			t.Errorf("%d messages with values", values)
		}
		a.increase("g", "n")
		time.Sleep(11 * time.Second)
		wantMetric(a, "tally_http_streams_dropped_total", 1)
		wantMetric(a, openSubscriptions, 0)
		wantMetric(a, "tally_watch_watchers", 0)
	})
}

// On real connections, the node writes without waiting.
func TestSocketsOverTCP(t *testing.T) {
	onListeners(t, 0, func(t *testing.T, a *api, p port) {
		before := runtime.NumGoroutine()
		var clients []*socketClient
		for range 30 {
			c := p.open("")
			c.send(queryMessage(1, groupG))
			c.want(`"id":1`)
			c.send(queryMessage(2, `{"group":"h"}`))
			c.want(`"id":2`)
			clients = append(clients, c)
		}
		// A client can have a goroutine, too.
		await.True(t, "a socket keeps one goroutine", func() bool { return runtime.NumGoroutine() < before+2*len(clients)+10 })
		slow, fast := clients[0], clients[1]
		for _, c := range clients[2:] {
			_ = c.conn.CloseNow()
		}
		await.True(t, "the node has noticed the closed connections", func() bool { return metricOf(a, openSubscriptions) == 4 })

		a.backend.enlarge()
		const changes = 4
		for i := range changes {
			a.backend.give("g", map[string]int64{"n": int64(i)})
			for !strings.Contains(fast.next().text, fmt.Sprintf(`"n":%d`, i)) {
			}
		}
		skipped := 0
		for !strings.Contains(slow.next().text, fmt.Sprintf(`"n":%d`, changes-1)) {
			skipped++
		}
		if skipped > 1 {
			t.Errorf("the slow client got %d older messages, want one that did not fit", skipped)
		}
		if err := fast.conn.Close(websocket.StatusNormalClosure, ""); err != nil {
			t.Error(err)
		}
	})
}

// FuzzSocket sends any bytes, or any message. The node must answer with valid messages, and keep nothing.
func FuzzSocket(f *testing.F) {
	for _, message := range []string{`{"type":"auth","user":"ann"}`, queryMessage(1, groupG), watchMessage(2, "g", ""), endMessage(1)} {
		f.Add(message, true)
		f.Add(masked(0x01, message[:9])+masked(0x89, "ping")+masked(0x80, message[9:])+masked(0x88, ""), false)
	}
	f.Fuzz(func(t *testing.T, input string, framed bool) {
		onPipes(t, func(t *testing.T, a *api, p port) {
			c := p.open("")
			go func() {
				if framed {
					_ = c.conn.Write(t.Context(), websocket.MessageText, []byte(input))
				} else {
					_, _ = io.WriteString(c.raw, input)
				}
				time.Sleep(20 * time.Second)
				_ = c.raw.Close()
			}()
			m, err := c.read()
			for err == nil {
				if m.Error != nil && m.Error.Code == string(counter.Internal) {
					t.Errorf("got %s", m.text)
				}
				m, err = c.read()
			}
			if m.text != "" {
				t.Errorf("%v in %s", err, m.text)
			}
			time.Sleep(time.Minute)
			metrics := a.get("/metrics").body
			for _, name := range []string{openSockets, openSubscriptions, "tally_live_queries", "tally_watch_watchers", "tally_http_body_bytes"} {
				if !strings.Contains(metrics, "\n"+name+" 0\n") {
					t.Errorf("%s is not 0", name)
				}
			}
		})
	})
}
