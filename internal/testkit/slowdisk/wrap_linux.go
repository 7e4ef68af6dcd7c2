package slowdisk

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// superviseCommand is the first argument that makes this program a supervisor.
const superviseCommand = "slowdisk-supervise"

// init lets every program that imports the package act as the wrapper and the supervisor, even a
// test. Go runs it on the main thread, so the filter and the exec are on the same thread.
func init() {
	var err error
	switch args := os.Args; {
	case len(args) > 3 && args[1] == wrapCommand:
		err = wrap(args[2], args[3:])
	case len(args) == 3 && args[1] == superviseCommand:
		err = supervise(args[2])
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "slowdisk:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// wrap starts a supervisor, and replaces this process with the command.
func wrap(statePath string, command []string) error {
	program, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}
	listener, err := interceptSyncs()
	if err != nil {
		return fmt.Errorf("slow syncs need Linux 5.19 with seccomp: %w", err)
	}
	process, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return err
	}
	// The shell detaches the supervisor, because benchmarks count the CPU time of a node's children.
	supervisor := exec.Command("/bin/sh", "-c", `"$@" &`, "sh", os.Args[0], superviseCommand, statePath)
	supervisor.Stderr = os.Stderr
	supervisor.ExtraFiles = []*os.File{listener, os.NewFile(uintptr(process), "process")}
	if err := supervisor.Run(); err != nil {
		return err
	}
	return syscall.Exec(program, command, os.Environ())
}

// interceptSyncs makes the syncs of this thread and its descendants wait for the returned listener.
func interceptSyncs() (listener *os.File, err error) {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil { // otherwise a filter needs root
		return nil, err
	}
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the number of the call
	for _, call := range []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC} {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
		)
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	// Without the second flag, each signal would restart the sync and its delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return nil, errno
	}
	return os.NewFile(fd, "listener"), nil
}
