//go:build linux

package proc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// FreezeLimit is the longest that a disk stays frozen if nothing thaws it earlier. No fault may
// need longer to have an effect.
const FreezeLimit = 90 * time.Second

// FreezeCommand is the first argument that makes this program hold a disk frozen; see HoldFrozen.
const FreezeCommand = "hold-frozen"

// Freeze represents a frozen disk, on which every write hangs. A process that hangs there cannot
// even be killed, so a separate helper process owns the freeze. The helper thaws the disk on
// request, when the run ends, or after FreezeLimit.
type Freeze struct {
	disk   *Disk
	cmd    *exec.Cmd
	stdin  io.Closer
	thawed sync.Once
	err    error
}

// Freeze makes every write to the disk hang until Thaw is called.
func (d *Disk) Freeze() (*Freeze, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self, FreezeCommand, d.mount)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	f := &Freeze{disk: d, cmd: cmd, stdin: stdin}
	answer, err := io.ReadAll(stdout) // the process closes its output when the disk is frozen
	if err != nil || string(answer) != frozenWord {
		return nil, errors.Join(fmt.Errorf("freeze %s: %q", d.mount, answer), err, f.Thaw())
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.frozen = f
	return f, nil
}

// Thaw ends the freeze.
func (f *Freeze) Thaw() error {
	f.thawed.Do(func() {
		_ = f.stdin.Close() // if the process has already ended, Wait returns the reason
		f.err = f.cmd.Wait()
		f.disk.mu.Lock()
		defer f.disk.mu.Unlock()
		f.disk.frozen = nil
	})
	return f.err
}

const frozenWord = "frozen"

// HoldFrozen freezes the file system at dir until stdin ends. It runs in a process of its own,
// started with FreezeCommand.
func HoldFrozen(dir string, stdin io.Reader, stdout io.WriteCloser) error {
	f, err := os.Open(dir) // before the freeze, because afterwards even this could hang
	if err != nil {
		return err
	}
	defer f.Close()
	if err := ioctl(f, fifreeze, 0); err != nil {
		return err
	}
	_, sayErr := io.WriteString(stdout, frozenWord)
	sayErr = errors.Join(sayErr, stdout.Close())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(io.Discard, stdin) // stdin ends with the run, however that ends
	}()
	select {
	case <-ended:
	case <-time.After(FreezeLimit):
	}
	return errors.Join(sayErr, ioctl(f, fithaw, 0))
}
