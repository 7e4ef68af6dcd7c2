package rafttransport_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
	"tally/internal/replication/rafttransport"
)

// BenchmarkEntriesOverLoopback sends entries as large as commands, one message after the
// other, over one TCP connection. It compares this transport with the library's.
func BenchmarkEntriesOverLoopback(b *testing.B) {
	for _, entries := range []int{1, 32, 128} {
		b.Run(fmt.Sprintf("peer/entries=%d", entries), func(b *testing.B) {
			to := openTCP(b, "n2")
			benchmarkEntries(b, openTCP(b, "n1"), to, entries)
		})
		b.Run(fmt.Sprintf("library/entries=%d", entries), func(b *testing.B) {
			benchmarkEntries(b, libraryOverTCP(b), libraryOverTCP(b), entries)
		})
	}
}

func benchmarkEntries(b *testing.B, from, to raft.Transport, entries int) {
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case rpc := <-to.Consumer():
				rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: header("n2"), Term: 7, Success: true}, nil)
			case <-stop:
				return
			}
		}
	})
	request := raft.AppendEntriesRequest{RPCHeader: header("n1"), Term: 7, PrevLogEntry: 10, PrevLogTerm: 7, LeaderCommitIndex: 10}
	for i := range entries {
		request.Entries = append(request.Entries, &raft.Log{Index: uint64(11 + i), Term: 7, Data: make([]byte, 100), AppendedAt: time.Now()})
	}
	var answer raft.AppendEntriesResponse
	b.ReportAllocs()
	for b.Loop() {
		if err := from.AppendEntries("n2", to.LocalAddr(), &request, &answer); err != nil || !answer.Success {
			b.Fatal(answer, err)
		}
	}
	close(stop)
	wg.Wait()
}

func libraryOverTCP(b *testing.B) raft.Transport {
	b.Helper()
	transport, err := raft.NewTCPTransportWithConfig("127.0.0.1:0", nil, &raft.NetworkTransportConfig{
		MaxPool: 3, MaxRPCsInFlight: 1, Timeout: 2 * time.Second, Logger: hclog.NewNullLogger(), MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := transport.Close(); err != nil {
			b.Error(err)
		}
		transport.CloseStreams()
	})
	return transport
}

func openTCP(b *testing.B, id string) raft.Transport {
	b.Helper()
	port, err := peer.Open(peer.Config{
		Network:    peer.TCP{},
		ListenAddr: "127.0.0.1:0",
		Self:       func() peer.Hello { return peer.Hello{NodeID: id} },
	})
	if err != nil {
		b.Fatal(err)
	}
	config := transportConfig(id)
	config.Port, config.LocalAddr = port, port.Addr().String()
	transport := rafttransport.New(config)
	port.Serve()
	b.Cleanup(func() {
		if err := port.Close(); err != nil {
			b.Error(err)
		}
	})
	return transport
}
