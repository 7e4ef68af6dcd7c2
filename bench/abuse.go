package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/counter"
	"tally/internal/launch/load"
)

const (
	abuseInterval     = 50 * time.Millisecond // between repetitions of each attack on each node
	abuseOperations   = 20                    // the largest batch that a rate-limited user may send
	brokenConnections = 10_000
)

// unfinished is a request whose body does not end.
var unfinished = "POST /v1/batch HTTP/1.1\r\nHost: localhost\r\nX-Tally-User: mallory\r\nContent-Type: application/json\r\nContent-Length: 1000000\r\n\r\n" + strings.Repeat(" ", 5000)

// abuse measures normal write traffic under two attacks: one abusive user, and 10,000 connections
// with broken requests.
func (b *bench) abuse(ctx context.Context) error {
	tally, err := b.tally(ctx, "tally", b.program)
	if err != nil {
		return err
	}
	during := func(attack func(context.Context, *target, *sync.WaitGroup)) func(context.Context) (load.Report, error) {
		return func(ctx context.Context) (load.Report, error) {
			attacking, stop := context.WithCancel(ctx)
			var attackers sync.WaitGroup
			defer attackers.Wait()
			defer stop()
			attack(attacking, tally, &attackers)
			return b.turn(ctx, work{request: "increase", connections: 64, rate: 500}, tally)
		}
	}
	return b.compare(ctx, "500 changes of others per second", []turns.Contender{
		{Name: "no attack", Turn: during(func(context.Context, *target, *sync.WaitGroup) {})},
		{Name: "one user", Turn: during(attackAsUser)},
		{Name: "10,000 connections", Turn: during(attackAsStranger)},
	})
}

// attackAsUser adds counters with long keys, repeats these changes, opens watches, and begins large
// requests, several times as often as the limits allow.
func attackAsUser(ctx context.Context, s *target, attackers *sync.WaitGroup) {
	var watched []string
	for i := range groups {
		watched = append(watched, fmt.Sprintf(`{"group":%q}`, group(i)))
	}
	watch := `{"groups":[` + strings.Join(watched, ",") + `]}`
	for _, n := range s.Nodes {
		for _, act := range []func(){
			func() {
				id := fmt.Sprint(n.ID, time.Now().UnixNano())
				for body := largeBatch(id); ctx.Err() == nil && sendAs(ctx, n.URL()+"/v1/batch", body, id) == http.StatusOK; {
				}
			},
			func() { sendAs(ctx, n.URL()+"/v1/watch?wait=1s", watch, "none") },
			func() { sendAs(ctx, n.URL()+"/v1/watch?wait=0s", watch, "none") },
			func() { hold(ctx, n.HTTPAddr, unfinished) },
		} {
			attackers.Go(func() {
				for rig.Sleep(ctx, abuseInterval) == nil {
					act()
				}
			})
		}
	}
}

// sendAs sends a request as the abusive user. It returns the HTTP status, or 0 if there is no
// reply.
func sendAs(ctx context.Context, url, body, key string) int {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, "X-Tally-User": {"mallory"}, "Idempotency-Key": {key}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

// largeBatch returns a batch that fills new groups, whose names begin with prefix.
func largeBatch(prefix string) string {
	var counters, operations []string
	for i := range counter.GroupCountersMax {
		counters = append(counters, fmt.Sprintf(`"%0*d":1`, counter.KeyCharactersMax, i))
	}
	for i := range abuseOperations {
		operations = append(operations, fmt.Sprintf(`{"op":"set","group":"%s:%d","counters":{%s}}`, prefix, i, strings.Join(counters, ",")))
	}
	return `{"operations":[` + strings.Join(operations, ",") + `]}`
}

// attackAsStranger opens connections to one node, with requests that do not end.
func attackAsStranger(ctx context.Context, s *target, attackers *sync.WaitGroup) {
	attackers.Go(func() {
		for i := 0; i < brokenConnections && ctx.Err() == nil; i++ {
			hold(ctx, s.Nodes[0].HTTPAddr, []string{"", "\x16\x03\x01", "GET /livez HTTP/1.1\r\nX: ", unfinished}[i%4])
		}
	})
}

// hold sends the beginning of a request and keeps the connection open until ctx ends.
func hold(ctx context.Context, addr, begin string) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return // the node may refuse it
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	_, _ = io.WriteString(conn, begin)
}
