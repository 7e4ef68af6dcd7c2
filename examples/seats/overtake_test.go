package main

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/server/servertest"
)

// TestOvertaken runs other commands between the first two requests of a command. The schedules of
// TestEveryOrder run one command at a time. The result must be as if the others had come first.
func TestOvertaken(t *testing.T) {
	node := servertest.Start(t)
	for _, c := range []struct{ before, command, between string }{
		{"reserve bob 5", "pay ann 2", "cancel bob, pay ann 2"},
		{"reserve bob 5", "pay ann 2", "capacity 2 7, pay ann 2"},
		{"reserve ann 2, stop", "pay ann 2", "cancel ann"},
		{"pay ann 2", "refund ann 2", "refund ann 2"},
		{"reserve ann 2", "cancel ann", "pay ann 2"},
		{"pay ann 2", "capacity 3 9", "capacity 2 7"},
		{"pay ann 2", "capacity 2 9", "capacity 3 7"},
		{"pay ann 2", "capacity 2 3", "reserve bob 2"},
		{"reserve ann 2", "orders", "pay ann 2"},
	} {
		t.Run(c.command+" by "+c.between, func(t *testing.T) {
			sale := newSale(t, node, func(s shop, line string) string { return s.answer(t.Context(), line) })
			sale.run(strings.Split("capacity 1 5, "+c.before, ", ")...)

			paused := &pausingTransport{reached: make(chan struct{}), resume: make(chan struct{})}
			slow, err := client.New([]string{node.URL()}, client.WithoutDiscovery(), client.WithTimeout(time.Minute),
				client.WithHTTPClient(&http.Client{Transport: paused}))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = slow.Close() }()
			answer := make(chan string, 1)
			go func() { answer <- shop{tally: slow, show: sale.shop.show}.answer(t.Context(), c.command) }()
			select {
			case <-paused.reached:
			case early := <-answer:
				t.Fatalf("the command has answered %s after one request", early)
			}
			sale.run(strings.Split(c.between, ", ")...)
			close(paused.resume)
			sale.check(c.command, <-answer)
		})
	}
}

// pausingTransport delays the requests after the first one that was answered.
type pausingTransport struct {
	reached, resume chan struct{}
	answered        atomic.Bool
	reaching        sync.Once
}

func (p *pausingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.answered.Load() {
		p.reaching.Do(func() { close(p.reached) })
		select {
		case <-p.resume:
		case <-r.Context().Done():
		}
	}
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && response.StatusCode < http.StatusInternalServerError {
		p.answered.Store(true)
	}
	return response, err
}
