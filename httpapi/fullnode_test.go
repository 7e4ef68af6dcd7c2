package httpapi_test

import (
	"bufio"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/overload/admission"
	"tally/internal/testkit/admissiontest"
)

const (
	likeRequest = "POST /v1/groups/g/counters/n/increase"
	pollRequest = "GET /v1/groups/g/watch"
	asViewer    = "X-Tally-User: viewer"
	asStream    = "Accept: text/event-stream"
)

// withMemoryLimit runs a scenario in which fill sets whether the node's memory is full.
func withMemoryLimit(t *testing.T, scenario func(t *testing.T, p port, fill func(bool))) {
	synctest.Test(t, func(t *testing.T) {
		controller, fill := admissiontest.WithMemory()
		a := newAPIWith(t, admittedBy(controller))
		scenario(t, pipePortOf(t, httpapi.ServerConfig{Handler: a.handler, Admission: controller}), fill)
	})
}

// staysOpen waits for the end of a connection, and reports whether that was only for being idle.
func staysOpen(conn *bufio.Reader) bool {
	began := time.Now()
	_, _ = conn.ReadByte()
	return time.Since(began) > time.Minute
}

func TestFullNodeRefusesOnlyWhatStays(t *testing.T) {
	withMemoryLimit(t, func(t *testing.T, p port, fill func(bool)) {
		fill(true)
		for _, test := range []struct {
			request []string
			status  int
		}{
			{[]string{likeRequest, asViewer}, http.StatusOK},
			{[]string{"GET /v1/groups/g/counters", asViewer}, http.StatusOK},
			{[]string{pollRequest, asViewer}, http.StatusServiceUnavailable},
			{[]string{pollRequest, asViewer, asStream}, http.StatusServiceUnavailable},
			{[]string{"GET /v1/groups/g/counters", asViewer, asStream}, http.StatusServiceUnavailable},
			{[]string{likeRequest}, http.StatusOK},
			{[]string{pollRequest}, http.StatusServiceUnavailable},
			{[]string{"GET /v1/groups/g/counters", asStream}, http.StatusServiceUnavailable},
			{[]string{"GET /readyz"}, http.StatusOK},
			{[]string{"GET /metrics"}, http.StatusOK},
		} {
			conn := p.sendHead(test.request[0], test.request[1:]...)
			got := receiveReply(t, conn)
			if stays := staysOpen(conn); got.status != test.status || stays {
				t.Errorf("%+v: got %d; stays: %v", test, got.status, stays)
			}
		}
	})
}

func TestFullNodeKeepsItsLongPolls(t *testing.T) {
	withMemoryLimit(t, func(t *testing.T, p port, fill func(bool)) {
		conn, err := p.dial()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		replies := bufio.NewReader(conn)
		for _, request := range []string{pollRequest, pollRequest, likeRequest, pollRequest} {
			send(t, conn, request+httpHead+asViewer+"\r\n\r\n")
			receiveReply(t, replies).ok()
			fill(true)
		}
	})
}

func TestFullNodeKeepsTheConnectionsOfServices(t *testing.T) {
	withMemoryLimit(t, func(t *testing.T, p port, fill func(bool)) {
		conn, err := p.dial()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		replies := bufio.NewReader(conn)
		for range 3 {
			send(t, conn, likeRequest+httpHead+"\r\n")
			receiveReply(t, replies).ok()
			fill(true)
		}
	})
}

func TestFullNodeRefusesNewSockets(t *testing.T) {
	withMemoryLimit(t, func(_ *testing.T, p port, fill func(bool)) {
		const signIn = `{"type":"auth","user":"viewer"}`
		early := p.connect()
		early.send(signIn)
		early.want(`"ready"`)
		fill(true)

		for _, message := range []string{signIn, `{"type":"auth"}`} {
			late := p.connect()
			late.send(message)
			late.wantError(0, counter.Overloaded)
			late.wantClose(websocket.StatusGoingAway)
		}

		early.send(signIn) // as with a renewed token
		early.want(`"ready"`)
		early.send(queryMessage(1, groupG))
		early.want(`"results"`)
	})
}

func TestFullNodeLetsSocketsOnlyReplaceSubscriptions(t *testing.T) {
	withMemoryLimit(t, func(_ *testing.T, p port, fill func(bool)) {
		c := p.open("")
		subscribe := func(ids ...int) {
			for _, id := range ids {
				c.send(queryMessage(id, groupG))
				c.want(`"results"`)
			}
		}
		fill(true)
		subscribe(1, 2, 3, 4)
		c.send(watchMessage(5, "g", ""))
		c.wantError(5, counter.Overloaded)

		fill(false)
		subscribe(6, 7)

		fill(true)
		c.send(endMessage(1))
		subscribe(8)
		c.send(queryMessage(9, groupG))
		c.wantError(9, counter.Overloaded)
	})
}

func TestOneSocketCanFillANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const alwaysAdmitted = 257
		memory := &admission.Memory{LimitBytes: 1, Connections: func() int { return 1 }}
		a := newAPIWith(t, admittedBy(admission.New(admission.Config{Memory: memory})))
		p := pipePort(t, a.handler, 0)
		for range 2 { // the subscriptions of a closed socket no longer count
			c := p.open("")
			for i := range alwaysAdmitted {
				c.send(watchMessage(i+1, "g", ""))
				c.want(`"reset"`)
			}
			c.send(watchMessage(alwaysAdmitted+1, "g", ""))
			c.wantError(alwaysAdmitted+1, counter.Overloaded)
			_ = c.conn.Close(websocket.StatusNormalClosure, "")
		}
	})
}

func TestGiftsAndProbesPassTheCrowdOfTheirProxy(t *testing.T) {
	withMemoryLimit(t, func(t *testing.T, p port, fill func(bool)) {
		receiveReply(t, p.sendHead("GET /readyz")).ok()
		fill(true)
		for range 128 { // they use up the reserve, because their bodies do not arrive
			p.sendHead(likeRequest, asViewer, "Content-Type: application/json", "Content-Length: 8")
		}
		synctest.Wait()
		receiveReply(t, p.sendHead(likeRequest, asViewer)).isOverloaded()
		receiveReply(t, p.sendHead("GET /readyz")).ok()
		receiveReply(t, p.sendHead(likeRequest)).has(http.StatusOK, 1)
	})
}
