package peer_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/internal/launch/load"
	"tally/internal/replication/peer"
	"tally/internal/testkit/peertest"
)

// BenchmarkCallsOverLoopback has 64 callers that wait for replies as large as the result of a
// command, over one TCP connection.
func BenchmarkCallsOverLoopback(b *testing.B) {
	const callers = 64
	server := openTCP(b, "n2", nil)
	client := openTCP(b, "n1", func(string) (string, bool) { return server.Addr().String(), true })
	ctx := b.Context()
	payload := make([]byte, 120)
	if _, err := client.Call(ctx, "n2", peertest.Echo, payload); err != nil {
		b.Fatal(err)
	}
	latencies := load.NewLatencies()
	var next atomic.Int64
	var wg sync.WaitGroup
	b.ReportAllocs()
	b.ResetTimer()
	for range callers {
		wg.Go(func() {
			for next.Add(1) <= int64(b.N) {
				start := time.Now()
				if _, err := client.Call(ctx, "n2", peertest.Echo, payload); err != nil {
					b.Error(err)
					return
				}
				latencies.Record(time.Since(start))
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	latency := latencies.Summary()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "calls/s")
	b.ReportMetric(float64(latency.P50.Microseconds()), "p50-µs")
	b.ReportMetric(float64(latency.P99.Microseconds()), "p99-µs")
}

func openTCP(tb testing.TB, id string, resolve func(string) (string, bool)) *peer.Port {
	tb.Helper()
	port, err := peer.Open(peer.Config{
		Network:    peer.TCP{},
		ListenAddr: "127.0.0.1:0",
		Self:       func() peer.Hello { return peer.Hello{NodeID: id} },
		Resolve:    resolve,
		Logger:     hclog.NewNullLogger(),
	})
	if err != nil {
		tb.Fatal(err)
	}
	port.Handle(peertest.Echo, func(call *peer.Call) { call.Reply(call.Payload) })
	port.Serve()
	tb.Cleanup(func() {
		if err := port.Close(); err != nil {
			tb.Error(err)
		}
	})
	return port
}
