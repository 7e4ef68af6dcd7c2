package rafttransport_test

import (
	"io"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
	"tally/internal/replication/rafttransport"
	"tally/internal/testkit/peertest"
	"tally/internal/testkit/pipenet"
)

// snapshotBytes is more than the buffers of a connection hold.
const snapshotBytes = 64 << 20

// snapshotOf returns a request to install a snapshot, and its data.
func snapshotOf(id string) (*raft.InstallSnapshotRequest, io.Reader) {
	configuration := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(id), Address: raft.ServerAddress(peertest.Address(id))}}})
	return &raft.InstallSnapshotRequest{RPCHeader: header(id), SnapshotVersion: 1, Term: 7, Size: snapshotBytes, Configuration: configuration}, io.LimitReader(zeros{}, snapshotBytes)
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// pausing is a reader that stops for an hour after some bytes, like a paused process.
type pausing struct {
	data io.Reader
	left int
}

func (p *pausing) Read(b []byte) (int, error) {
	if p.left == 0 {
		time.Sleep(time.Hour)
	}
	n, err := p.data.Read(b[:min(len(b), max(p.left, 1))])
	p.left -= n
	return n, err
}

// TestSnapshotOfASilentLeaderIsGivenUp: Raft's main goroutine reads a snapshot. While it waits
// for data, the node hears no other leader and does not vote. If a leader of three nodes stops
// in the middle of a snapshot, there would be no majority.
func TestSnapshotOfASilentLeaderIsGivenUp(t *testing.T) {
	for _, test := range []struct {
		name    string
		silence func(*pipenet.Network, *pausing)
	}{
		{"paused", func(_ *pipenet.Network, data *pausing) { data.left = 1 << 20 }},
		{"cut off", func(network *pipenet.Network, _ *pausing) {
			time.AfterFunc(time.Second, func() { network.Cut("n1", "n2") })
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				c.Network.Delay("n1", "n2", 50*time.Millisecond)
				n1, n2 := twoTransports(c, false)
				request, data := snapshotOf("n1")
				paused := &pausing{data, -1}
				test.silence(c.Network, paused)
				sent := make(chan struct{})
				go func() {
					defer close(sent)
					_ = n1.InstallSnapshot("n2", "n2:9101", request, &raft.InstallSnapshotResponse{}, paused)
				}()
				defer func() { <-sent }()

				rpc := <-n2.Consumer()
				began := time.Now()
				n, _ := io.Copy(io.Discard, rpc.Reader)
				_, _ = io.Copy(io.Discard, rpc.Reader) // as the library does whatever happened
				if n == snapshotBytes {
					t.Fatal("the whole snapshot came: the test shows nothing")
				}
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("Raft waited %v for the rest of the snapshot", took)
				}
				rpc.Respond(&raft.InstallSnapshotResponse{}, nil)
			})
		})
	}
}

// TestSnapshotToASilentFollowerIsGivenUp: the library would wait two seconds for each 256 KiB
// of the snapshot, and send nothing else to that node until then.
func TestSnapshotToASilentFollowerIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, n2 := twoTransports(newCluster(t), false)
		go func() { <-n2.Consumer() }() // and never reads
		request, data := snapshotOf("n1")
		began := time.Now()
		if err := n1.InstallSnapshot("n2", "n2:9101", request, &raft.InstallSnapshotResponse{}, data); err == nil {
			t.Fatal("a snapshot that nobody read was installed")
		}
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// TestSlowSnapshotArrives: a slow transfer is not a stalled one.
func TestSlowSnapshotArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, n2 := twoTransports(newCluster(t), false)
		go func() {
			rpc := <-n2.Consumer()
			n, _ := io.Copy(slowly{}, rpc.Reader)
			time.Sleep(rafttransport.RequestTimeout * 10) // the state machine takes it over
			rpc.Respond(&raft.InstallSnapshotResponse{Success: n == snapshotBytes}, nil)
		}()
		request, data := snapshotOf("n1")
		var answer raft.InstallSnapshotResponse
		if err := n1.InstallSnapshot("n2", "n2:9101", request, &answer, data); err != nil || !answer.Success {
			t.Errorf("%+v, %v", answer, err)
		}
		// Idle connections stay open.
		time.Sleep(time.Minute)
	})
}

// TestSlowlyInstalledSnapshotIsConfirmed: a busy disk needs seconds even for a small snapshot.
func TestSlowlyInstalledSnapshotIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, n2 := twoTransports(newCluster(t), false)
		go func() {
			rpc := <-n2.Consumer()
			_, _ = io.Copy(io.Discard, rpc.Reader)
			time.Sleep(20 * time.Second)
			rpc.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
		}()
		request, data := snapshotOf("n1")
		request.Size = 1000
		var answer raft.InstallSnapshotResponse
		if err := n1.InstallSnapshot("n2", "n2:9101", request, &answer, io.LimitReader(data, 1000)); err != nil || !answer.Success {
			t.Errorf("%+v, %v", answer, err)
		}
	})
}

// A delayed snapshot arrives while Raft installs a newer one. It must not replace that one.
func TestOldSnapshotArrivesDuringAnInstallation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		var installed atomic.Uint64
		n1 := c.open("n1", nil)
		n2 := c.open("n2", func(_ *peer.Config, config *rafttransport.Config) {
			config.SnapshotEnd = func() (index, term uint64) { return installed.Load(), 0 }
		})
		var sending sync.WaitGroup
		defer sending.Wait()
		for _, index := range []uint64{20, 10} {
			request, _ := snapshotOf("n1")
			request.LastLogIndex, request.Size = index, 0
			sending.Go(func() {
				_ = n1.InstallSnapshot("n2", "n2:9101", request, &raft.InstallSnapshotResponse{}, strings.NewReader(""))
			})
			time.Sleep(time.Second)
		}
		newer := <-n2.Consumer()
		installed.Store(20)
		newer.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
		select {
		case <-n2.Consumer():
			t.Error("Raft has received the older snapshot")
		case <-time.After(time.Second):
		}
	})
}

// A follower takes a newer snapshot and compacts its log while it checks the leader's snapshot.
func TestOldSnapshotArrivesDuringACompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		var taken atomic.Uint64
		n1 := c.open("n1", nil)
		c.open("n2", func(_ *peer.Config, config *rafttransport.Config) {
			config.SnapshotEnd = func() (index, term uint64) { return taken.Load(), 0 }
			config.HasEntry = func(_, _ uint64) bool { taken.Store(20); return false }
		})
		request, _ := snapshotOf("n1")
		request.LastLogIndex, request.Size = 10, 0
		if err := n1.InstallSnapshot("n2", "n2:9101", request, &raft.InstallSnapshotResponse{}, strings.NewReader("")); err != nil {
			t.Errorf("the snapshot was not acknowledged without Raft: %v", err)
		}
	})
}

// In tests, a failed disk ends the goroutine that uses it. Later requests must not wait for that
// goroutine. If one does, the port cannot close, and synctest reports a deadlock.
func TestPortClosesAfterADiskFailedDuringASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		n1 := c.open("n1", nil)
		c.open("n2", func(_ *peer.Config, config *rafttransport.Config) {
			config.HasEntry = func(_, _ uint64) bool { runtime.Goexit(); return false }
		})
		request, _ := snapshotOf("n1")
		request.Size = 0
		_ = n1.InstallSnapshot("n2", "n2:9101", request, &raft.InstallSnapshotResponse{}, strings.NewReader(""))
		_ = n1.AppendEntries("n2", "n2:9101", &raft.AppendEntriesRequest{RPCHeader: header("n1"), Term: 7}, &raft.AppendEntriesResponse{})
	})
}

// slowly is a disk that needs a second for a megabyte.
type slowly struct{}

func (slowly) Write(p []byte) (int, error) {
	time.Sleep(time.Second * time.Duration(len(p)) >> 20)
	return len(p), nil
}
