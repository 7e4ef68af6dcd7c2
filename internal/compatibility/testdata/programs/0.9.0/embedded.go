// A program embeds a node with its own backend, clock and storage, and calls it from within a watch.
package main

import (
	"context"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"tally/client"
	"tally/counter"
	"tally/fsm"
	"tally/httpapi"
	"tally/server"
	"tally/storage"
)

type counting struct {
	httpapi.Backend
	proposed *atomic.Int64
}

func (c counting) Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error) {
	c.proposed.Add(1)
	return c.Backend.Propose(ctx, m)
}

func main() {
	var proposed atomic.Int64
	var called sync.Map
	config := server.Default()
	config.DataDir = must(os.MkdirTemp("", "tally-embedded"))
	defer os.RemoveAll(config.DataDir)
	config.HTTPAddr, config.PeerAddr = "127.0.0.1:0", "127.0.0.1:0"
	config.Fatal = func(err error) { log.Fatal(err) }
	config.Between.Backend = func(b httpapi.Backend) httpapi.Backend { return counting{b, &proposed} }
	config.Between.Publisher = func(p fsm.Publisher) fsm.Publisher { called.Store("Publisher", true); return p }
	config.Observe = func(m *fsm.Machine) raft.FSM { called.Store("Observe", true); return m }
	config.Clock = func() time.Time { called.Store("Clock", true); return time.Now() }
	config.OpenStorage = func(c storage.Config) (*storage.Store, error) {
		called.Store("OpenStorage", true)
		return storage.Open(c)
	}
	ctx := context.Background()
	node := must(server.Open(config))
	defer node.Close(ctx)
	must(0, node.WaitReady(ctx))
	calls := must(client.New([]string{node.HTTPURL()}, client.WithTimeout(time.Minute)))
	defer calls.Close()

	const changes = 64
	for event, err := range calls.Watch(ctx, "room") {
		if must(event, err).Value == changes {
			break
		}
		if event.Reset != nil {
			var callers sync.WaitGroup
			for range changes {
				callers.Go(func() { must(calls.Increase(ctx, "room", map[string]int64{"n": 1})) })
			}
			callers.Wait()
		}
	}
	if proposed.Load() < changes {
		log.Fatalf("the backend saw %d of %d changes", proposed.Load(), changes)
	}
	for _, hook := range []string{"Publisher", "Observe", "Clock", "OpenStorage"} {
		if _, ok := called.Load(hook); !ok {
			log.Fatalf("%s was not called", hook)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
