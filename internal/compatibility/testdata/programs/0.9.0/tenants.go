// One client serves two tenants. Its transport or its token source takes the token from the context.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	"tally/client"
	"tally/counter"
)

type tokenKey struct{}

func tokenOf(ctx context.Context) (string, error) {
	token, _ := ctx.Value(tokenKey{}).(string)
	return token, nil
}

type transport struct{}

func (transport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+must(tokenOf(r.Context())))
	return http.DefaultTransport.RoundTrip(r)
}

func main() {
	count("transport", client.WithHTTPClient(&http.Client{Transport: transport{}}))
	count("source", client.WithTokenSource(tokenOf))
}

func count(group string, option client.Option) {
	calls := must(client.New([]string{os.Getenv("TALLY_ENDPOINTS")}, option, client.WithTimeout(time.Minute)))
	defer calls.Close()
	allowed := context.WithValue(context.Background(), tokenKey{}, os.Getenv("TALLY_TOKEN"))
	refused := context.WithValue(context.Background(), tokenKey{}, "wrong")
	var callers sync.WaitGroup
	for range 32 {
		for ctx, want := range map[context.Context]error{allowed: nil, refused: counter.Unauthenticated} {
			callers.Go(func() {
				_, changeErr := calls.Increase(ctx, group, map[string]int64{"n": 1})
				_, readErr := calls.Get(ctx, group)
				if !errors.Is(changeErr, want) || !errors.Is(readErr, want) {
					log.Fatalf("%s: got %v and %v, want %v", group, changeErr, readErr, want)
				}
			})
		}
	}
	callers.Wait()
	if n := must(calls.Counter(group, "n").Get(allowed)); n != 32 {
		log.Fatalf("%s: counted %d of 32", group, n)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
