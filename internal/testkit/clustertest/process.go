package clustertest

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// process is one run of a node.
//
// Go cannot end goroutines from outside, so a crash disconnects them instead: the network refuses
// them, the disk answers from an image that is discarded, and clients get no replies. Then the node
// is closed normally, without any effect.
type process struct {
	machine *Node
	disk    *memdisk.Disk
	network *processNetwork
	life    context.Context // ends with the crash, or after a clean stop
	end     context.CancelFunc
	crashed sync.Once

	node     *server.Node  // set by open; do not read it before started is true
	started  atomic.Bool   // open has succeeded
	stopping atomic.Bool   // stop was called
	stopped  chan struct{} // closed when the node is closed

	mu       sync.Mutex     // orders the start of a request before endRequests
	requests sync.WaitGroup // requests in the HTTP handler
}

func newProcess(n *Node) *process {
	life, end := context.WithCancel(context.Background())
	return &process{
		machine: n,
		network: &processNetwork{host: n.cluster.network.Host(n.ID), life: life},
		disk:    n.disk,
		life:    life,
		end:     end,
		stopped: make(chan struct{}),
	}
}

func (p *process) openStorage(config storage.Config) (*storage.Store, error) {
	return storage.Assemble(p.disk.Open(), config)
}

// open starts the node. Then a goroutine waits until the node and all its requests have ended.
func (p *process) open(config server.Config) error {
	opened, err := server.Open(config)
	if err != nil {
		if !p.alive() {
			err = fmt.Errorf("%w: %w", ErrCrashed, err)
		}
		p.crash(nil)
		return err
	}
	p.node = opened
	p.started.Store(true)
	p.machine.cluster.ended.Go(func() {
		<-p.life.Done()
		_ = p.stop(p.life) // errors of a dead process do not matter
		p.endRequests()
	})
	return nil
}

// startRequest runs handle on a goroutine of its own, unless the process has ended.
func (p *process) startRequest(handle func()) (started bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.alive() {
		return false
	}
	p.requests.Go(handle)
	return true
}

// endRequests ends the life of the process, and waits until its handlers have returned.
func (p *process) endRequests() {
	p.mu.Lock()
	p.end()
	p.mu.Unlock()
	p.requests.Wait()
}

func (p *process) opened() bool { return p.started.Load() }

// stop closes the node, or waits until it is closed. It does not use sync.Once, because virtual
// time stands still while a goroutine waits for a mutex.
func (p *process) stop(ctx context.Context) error {
	if p.stopping.Swap(true) {
		<-p.stopped
		return nil
	}
	defer close(p.stopped)
	return p.node.Close(ctx)
}

// crash ends the process like a power loss. failure is why it ended itself, nil if it did not.
func (p *process) crash(failure error) { p.disconnect(p.disk.Crash, failure) }

// kill ends the process and keeps everything that it wrote to the disk.
func (p *process) kill() { p.disconnect(p.disk.Kill, nil) }

func (p *process) disconnect(leaveDisk func(), failure error) {
	p.crashed.Do(func() {
		p.end()
		leaveDisk()
		p.network.host.Crash()
		p.machine.ended(p, failure)
	})
}

// alive reports whether the process has not crashed.
func (p *process) alive() bool { return p.life.Err() == nil }

// close ends the process like SIGTERM.
func (p *process) close() error {
	ctx, cancel := context.WithTimeout(p.life, shutdownTimeout)
	defer cancel()
	err := p.stop(ctx)
	p.endRequests()
	return err
}

// shutdownTimeout is the default of tally serve.
const shutdownTimeout = 10 * time.Second

// fatal is the node's Config.Fatal. The process is dead before fatal returns, and the calling
// goroutine ends, as after os.Exit. It returns to the two callers that must clean up: server.Open,
// and Raft's pipeline, whose second goroutine would otherwise never end.
func (p *process) fatal(failure error) {
	p.crash(failure)
	if !within("tally/server.Open") && !within("github.com/hashicorp/raft.(*Raft).pipelineSend") {
		runtime.Goexit()
	}
}

// within reports whether the function is on the stack of the calling goroutine.
func within(function string) bool {
	pcs := make([]uintptr, 64)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs)])
	for {
		frame, more := frames.Next()
		if strings.HasPrefix(frame.Function, function) {
			return true
		}
		if !more {
			return false
		}
	}
}
