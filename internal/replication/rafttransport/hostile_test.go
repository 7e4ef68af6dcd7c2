package rafttransport_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
	"tally/internal/replication/rafttransport"
	"tally/internal/testkit/peertest"
)

// TestRequestsThatHarmRaftDoNotReachIt: the Raft library does not validate requests.
func TestRequestsThatHarmRaftDoNotReachIt(t *testing.T) {
	const configuration = raft.LogConfiguration
	voter := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1:9101"}, {ID: "n2", Address: "n2:9101"}}})
	entry := func(e raft.Log) any {
		return &raft.AppendEntriesRequest{RPCHeader: header("n1"), Term: 7, PrevLogEntry: 10, PrevLogTerm: 7, Entries: []*raft.Log{&e}}
	}
	for _, test := range []struct {
		name    string
		request any
		passes  bool
	}{
		{"a command", entry(raft.Log{Index: 11, Term: 7, Data: []byte("like")}), true},
		{"a configuration", entry(raft.Log{Index: 11, Term: 7, Type: configuration, Data: voter}), true},
		{"a configuration that cannot be decoded", entry(raft.Log{Index: 11, Term: 7, Type: configuration, Data: []byte("\xc1")}), false},
		{"an empty configuration", entry(raft.Log{Index: 11, Term: 7, Type: configuration}), false},
		{"a configuration without voters", entry(raft.Log{Index: 11, Term: 7, Type: configuration, Data: raft.EncodeConfiguration(raft.Configuration{})}), false},
		{"peers of an old protocol", entry(raft.Log{Index: 11, Term: 7, Type: raft.LogAddPeerDeprecated, Data: []byte("\xc1")}), false},
		{"an entry behind a gap", entry(raft.Log{Index: 12, Term: 7}), false},
		{"an entry of a later term", entry(raft.Log{Index: 11, Term: 8}), false},
		{"a heartbeat", &raft.AppendEntriesRequest{RPCHeader: header("n1"), Term: 7}, true},
		{"a heartbeat of another node", &raft.AppendEntriesRequest{RPCHeader: header("n3"), Term: 7}, false},
		{"a heartbeat of a term far ahead", &raft.AppendEntriesRequest{RPCHeader: header("n1"), Term: 5 + 1<<32 + 1}, false},
		{"a vote", &raft.RequestVoteRequest{RPCHeader: header("n1"), Term: 5 + 1<<32}, true},
		{"a vote for a term far ahead", &raft.RequestVoteRequest{RPCHeader: header("n1"), Term: 5 + 1<<32 + 1}, false},
		{"a vote for another node", &raft.RequestVoteRequest{RPCHeader: header("n3"), Term: 7}, false},
		{"a snapshot", &raft.InstallSnapshotRequest{RPCHeader: header("n1"), SnapshotVersion: 1, Term: 7, Configuration: voter}, true},
		{"a snapshot with a configuration that cannot be decoded", &raft.InstallSnapshotRequest{RPCHeader: header("n1"), SnapshotVersion: 1, Term: 7, Configuration: []byte("\xc1")}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				n1, n2 := c.open("n1", nil), c.open("n2", func(_ *peer.Config, config *rafttransport.Config) {
					config.CurrentTerm = func() uint64 { return 5 }
				})
				seen, done := 0, make(chan struct{})
				defer close(done)
				go func() {
					for {
						select {
						case rpc := <-n2.Consumer():
							seen++
							rpc.Respond(answerTo(rpc.Command), nil)
						case <-done:
							return
						}
					}
				}()
				if err := send(n1, test.request); (err == nil) != test.passes {
					t.Errorf("the sender is told: %v", err)
				}
				synctest.Wait()
				if (seen > 0) != test.passes {
					t.Errorf("%d requests reached Raft", seen)
				}
			})
		})
	}
}

func send(from raft.Transport, request any) error {
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		return from.AppendEntries("n2", "n2:9101", r, &raft.AppendEntriesResponse{})
	case *raft.RequestVoteRequest:
		return from.RequestVote("n2", "n2:9101", r, &raft.RequestVoteResponse{})
	case *raft.InstallSnapshotRequest:
		return from.InstallSnapshot("n2", "n2:9101", r, &raft.InstallSnapshotResponse{}, strings.NewReader(""))
	}
	return fmt.Errorf("a request of type %T", request)
}

func answerTo(request any) any {
	switch request.(type) {
	case *raft.RequestVoteRequest:
		return &raft.RequestVoteResponse{}
	case *raft.InstallSnapshotRequest:
		return &raft.InstallSnapshotResponse{}
	}
	return &raft.AppendEntriesResponse{}
}

// TestRequestsThatNeverEndAreGivenUp: sending a byte now and then does not keep a connection
// and its memory forever.
func TestRequestsThatNeverEndAreGivenUp(t *testing.T) {
	for _, test := range []struct {
		name  string
		kind  peer.StreamKind
		begin string
	}{
		{"a vote", 1, "\x01\x87"},
		{"entries", 3, "\x00\x20\x00\x00"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				c.open("n1", nil)
				c.open("n2", nil)
				conn, err := c.Ports["n1"].OpenStream(t.Context(), test.kind, "n2", peertest.Address("n2"))
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				if _, err := io.WriteString(conn, test.begin); err != nil {
					t.Fatal(err)
				}
				if took := peertest.SendSlowly(conn); took > 20*time.Second {
					t.Errorf("the connection was open for %v", took)
				}
			})
		})
	}
}
