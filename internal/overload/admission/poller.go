package admission

import (
	"errors"
	"os"
	runtimemetrics "runtime/metrics"
	"syscall"
	"time"
)

// Poller waits where the messages of other nodes wait. Go polls the network when it has nothing else
// to run, or every 10 ms, and the kernel reports sockets in the order in which they became ready.
type Poller struct {
	reader, writer *os.File
	raw            syscall.RawConn // of reader
	runnable       []runtimemetrics.Sample
}

// OpenPoller returns a poller, which the caller must close.
func OpenPoller() (*Poller, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	p := &Poller{reader: reader, writer: writer}
	p.runnable = []runtimemetrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	if p.raw, err = reader.SyscallConn(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

const (
	// settleMax ends a round even if goroutines are still waiting, so that nothing can stop all clients.
	settleMax = 100 * time.Millisecond
	// settlePause is about as long as a goroutine runs for a request.
	settlePause = 10 * time.Microsecond
)

// Settle returns when no goroutine waits for a CPU. A heartbeat passes several goroutines, and must not
// wait for a round at each.
func (p *Poller) Settle() {
	for began := time.Now(); p.othersWait() && time.Since(began) < settleMax; {
		time.Sleep(settlePause)
	}
}

func (p *Poller) othersWait() bool {
	runtimemetrics.Read(p.runnable)
	return p.runnable[0].Value.Uint64() > 0
}

// Poll sends a byte through the pipe, and returns when Go's network poller has reported it. After
// Close it returns at once.
func (p *Poller) Poll() {
	var one [1]byte
	sent := false
	// An ordinary Read would find the byte without asking the poller.
	_ = p.raw.Read(func(fd uintptr) (done bool) {
		if sent {
			_, _ = syscall.Read(int(fd), one[:])
			return true
		}
		_, err := p.writer.Write(one[:])
		sent = true
		return err != nil
	})
}

// Close closes the pipe.
func (p *Poller) Close() error { return errors.Join(p.writer.Close(), p.reader.Close()) }
