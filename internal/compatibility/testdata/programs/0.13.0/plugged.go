// A service's transport and dialer need values of each call's context, and its transport reads a
// switch through its own client. The client finds the members, and a burst does not stall.
package main

import (
	"context"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"tally/client"
)

type tokenKey struct{}

type dialerKey struct{}

type transport struct {
	next   http.RoundTripper
	calls  *client.Client
	listed func() // called when a node has listed the members
}

func serviceContext() context.Context {
	ctx := context.WithValue(context.Background(), tokenKey{}, os.Getenv("SERVICE_TOKEN"))
	return context.WithValue(ctx, dialerKey{}, new(net.Dialer))
}

func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return ctx.Value(dialerKey{}).(*net.Dialer).DialContext(ctx, network, addr)
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasPrefix(r.URL.Path, "/v1/groups/plugged/") {
		time.Sleep(50 * time.Millisecond)
		if _, err := t.calls.Get(serviceContext(), "switches"); err != nil {
			return nil, err
		}
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+r.Context().Value(tokenKey{}).(string))
	response, err := t.next.RoundTrip(r)
	if err == nil && response.StatusCode == http.StatusOK && r.URL.Path == "/v1/nodes" {
		t.listed()
	}
	return response, err
}

func main() {
	listed := make(chan struct{})
	t := &transport{next: &http.Transport{DialContext: dial, DisableKeepAlives: true}, listed: sync.OnceFunc(func() { close(listed) })}
	t.calls = must(client.New([]string{os.Getenv("TALLY_ENDPOINTS")}, client.WithHTTPClient(&http.Client{Transport: t}),
		client.WithTimeout(2*time.Minute), client.WithAttemptTimeout(2*time.Minute)))
	n := t.calls.Counter("plugged", "n")

	must(n.Add(serviceContext(), 1))
	select {
	case <-listed:
	case <-time.After(time.Minute):
		log.Fatal("the client has not found the members")
	}

	var burst sync.WaitGroup
	for range 299 {
		burst.Go(func() { must(n.Add(serviceContext(), 1)) })
	}
	burst.Wait()
	if value := must(n.Get(serviceContext())); value != 300 {
		log.Fatalf("the counter is %d", value)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
