package command

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"tally/jepsen-lite/history"
)

// answerWithID serves a socket, on which the ID of each request is the status of its response.
func answerWithID(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer func() { _ = conn.CloseNow() }()
	var m socketMessage
	for err == nil && wsjson.Read(r.Context(), conn, &m) == nil {
		err = wsjson.Write(r.Context(), conn, socketMessage{Type: "response", ID: m.ID, Status: int(m.ID)})
	}
}

// askOnSocket sends a request in several frames, and returns the status. 0 means no response.
func askOnSocket(t *testing.T, url string, id int, fields string) int {
	t.Helper()
	conn, _, err := websocket.Dial(t.Context(), url, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	w, err := conn.Writer(t.Context(), websocket.MessageText)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(w, `{"type":"request","id":%d,`, id)
	_, err = io.WriteString(w, fields+"}")
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	var response socketMessage
	if wsjson.Read(t.Context(), conn, &response) != nil {
		return 0
	}
	return response.Status
}

func TestSocketsLoseResponses(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(answerWithID))
	defer node.Close()
	p, err := Listen(1)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	p.Serve([]string{node.URL}, history.NewClock())
	p.LoseResponses(1, 0)
	const batch = `"method":"POST","path":"/v1/batch?int64=string","body":{"operations":[{"op":%q}]}`
	for _, test := range []struct {
		name, fields string
		want         Request
		received     int
	}{
		{"a read", `"method":"GET","path":"/v1/groups/a/counters"`, Request{Status: 200}, 200},
		{"a refused change", fmt.Sprintf(batch, "set"), Request{Change: true, Status: 409}, 409},
		{"the first change", fmt.Sprintf(batch, "set"), Request{Change: true, Status: 200, Lost: true}, 0},
		{"its retry", fmt.Sprintf(batch, "set"), Request{Change: true, Status: 200}, 200},
		{"another operation", fmt.Sprintf(batch, "increase"), Request{Change: true, Status: 200, Lost: true}, 0},
		{"no body", `"method":"DELETE","path":"/v1/groups/a"`, Request{Change: true, Status: 200, Lost: true}, 0},
	} {
		received := askOnSocket(t, p.URLs()[0], test.want.Status, test.fields)
		requests := p.Requests()
		got := requests[len(requests)-1]
		got.Began, got.Ended = 0, 0
		if received != test.received || got != test.want {
			t.Errorf("%s: received %d and recorded %+v, want %d and %+v", test.name, received, got, test.received, test.want)
		}
	}
}
