// Package slowdisk delays the syncs of any program, by a time that can change while it runs. It needs
// Linux 5.19, but no root.
//
// A seccomp filter stops each fsync and fdatasync until a supervisor lets it continue; see
// seccomp_unotify(2). The supervisor is a process of its own, so a busy caller adds no delay.
package slowdisk

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// Stall is a delay that outlasts every run.
const Stall = 1000 * time.Hour

// wrapCommand is the first argument that makes this program execute another one on a Disk.
const wrapCommand = "slowdisk-wrap"

// Disk controls the syncs of the programs that were started with its Command.
type Disk struct {
	self  string // this program
	path  string
	state *state
}

// state is the memory that a Disk shares with its supervisors.
type state struct {
	delay   atomic.Int64 // a time.Duration
	delayed atomic.Int64
}

// New returns a disk without a delay, and creates a file for its state at path. It returns an error
// if this system cannot delay syncs.
func New(path string) (_ *Disk, err error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New("slow syncs need Linux")
	}
	d := &Disk{path: path}
	if d.self, err = os.Executable(); err != nil {
		return nil, err
	}
	if err := os.WriteFile(path, make([]byte, unsafe.Sizeof(state{})), 0o600); err != nil {
		return nil, err
	}
	if d.state, err = mapState(path); err != nil {
		return nil, err
	}
	trial := d.Command("true")
	if out, err := exec.Command(trial[0], trial[1:]...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
	}
	return d, nil
}

// mapState maps the file for the life of the process.
func mapState(path string) (*state, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	memory, err := syscall.Mmap(int(file.Fd()), 0, int(unsafe.Sizeof(state{})), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	return (*state)(unsafe.Pointer(&memory[0])), nil
}

// Command returns a command that runs the given one on the disk, with the same process ID.
func (d *Disk) Command(command ...string) []string {
	return append([]string{d.self, wrapCommand, d.path}, command...)
}

// SetDelay makes each sync take this much longer. It also applies to the syncs that are waiting.
func (d *Disk) SetDelay(delay time.Duration) { d.state.delay.Store(int64(delay)) }

// Delayed returns the number of syncs that had to wait, including those that still do.
func (d *Disk) Delayed() int64 { return d.state.delayed.Load() }
