// A program serves the HTTP API itself, with its own authentication.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"time"

	"tally/client"
	"tally/counter"
	"tally/httpapi"
	"tally/identity"
	"tally/server"
)

func authenticate(header http.Header) (identity.Principal, error) {
	if header.Get("Authorization") != "Bearer ann" {
		return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "unknown session")
	}
	return identity.Principal{User: "ann", Role: identity.RoleService}, nil
}

func main() {
	api := httpapi.Config{Authenticate: authenticate, Origin: func() (string, bool) { return "own", true }}
	config := server.Default()
	config.DataDir = must(os.MkdirTemp("", "tally-handler"))
	defer os.RemoveAll(config.DataDir)
	config.HTTPAddr, config.PeerAddr = "127.0.0.1:0", "127.0.0.1:0"
	config.Fatal = func(err error) { log.Fatal(err) }
	config.Between.Backend = func(b httpapi.Backend) httpapi.Backend {
		api.Backend = b
		return b
	}
	ctx := context.Background()
	node := must(server.Open(config))
	defer node.Close(ctx)
	must(0, node.WaitReady(ctx))
	site := httptest.NewServer(must(httpapi.New(api)))

	var callers sync.WaitGroup
	for token, want := range map[string]error{"ann": nil, "bob": counter.Unauthenticated} {
		calls := must(client.New([]string{site.URL}, client.WithToken(token), client.WithoutDiscovery(), client.WithTimeout(time.Minute)))
		for range 32 {
			callers.Go(func() {
				if _, err := calls.Counter("room", "n").Add(ctx, 1); !errors.Is(err, want) {
					log.Fatalf("%s got %v, want %v", token, err, want)
				}
			})
		}
	}
	callers.Wait()
	if origin := must(http.Get(site.URL + "/livez")).Header.Get("X-Tally-Cluster"); origin != "own; restored" {
		log.Fatalf("the cluster is %q", origin)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
