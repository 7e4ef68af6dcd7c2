//go:build linux

package proc

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"unsafe"
)

// envIsolated is set if the program runs in its own namespaces.
const envIsolated = "JEPSEN_LITE_ISOLATED"

// Isolated reports whether this program runs in the namespaces that Isolate creates.
func Isolated() bool { return os.Getenv(envIsolated) != "" }

// Isolate runs this program again in its own network and mount namespaces, and returns its exit
// code. It passes on the arguments, signals, and the additional environment env. When the program
// has ended for any reason, the kernel removes its mounts and network.
//
// The error wraps ErrNoIsolation if the system does not allow it. Then nothing was run.
func Isolate(env ...string) (code int, err error) {
	if os.Geteuid() != 0 {
		return 0, errors.Join(ErrNoIsolation, errors.New("run it as root"))
	}
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(append(os.Environ(), envIsolated+"=1"), env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		// Unlike Cloneflags, Unshareflags also makes the mounts private to the child.
		Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
		// In its own process group, the child gets Ctrl-C only once, forwarded by this process.
		Setpgid: true,
		// If this process is killed, the run still heals all faults and ends.
		Pdeathsig: syscall.SIGTERM,
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	// Pdeathsig fires when the thread that started the child exits, so use a dedicated thread.
	starter, err := startThread(false)
	if err != nil {
		return 0, err
	}
	defer starter.close()
	starter.do(func() { err = cmd.Start() })
	if err != nil {
		return 0, errors.Join(ErrNoIsolation, err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // ProcessState has more details than the error
	}()
	for {
		select {
		case s := <-signals:
			_ = cmd.Process.Signal(s) // the process may have ended just now
		case <-ended:
			return cmd.ProcessState.ExitCode(), nil
		}
	}
}

// ErrNoIsolation means that the run cannot have its own network and mounts.
var ErrNoIsolation = errors.New("no namespaces of its own")

// raiseLoopback turns on the loopback interface, which is off in a new network namespace.
func raiseLoopback() error {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(socket) }()
	request := struct { // struct ifreq of netdevice(7)
		name  [syscall.IFNAMSIZ]byte
		flags uint16
		_     [22]byte
	}{flags: syscall.IFF_UP}
	copy(request.name[:], "lo")
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(socket), syscall.SIOCSIFFLAGS, uintptr(unsafe.Pointer(&request))); errno != 0 {
		return errno
	}
	return nil
}
