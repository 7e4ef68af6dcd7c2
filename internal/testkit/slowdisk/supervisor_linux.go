package slowdisk

import (
	"errors"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The descriptors that a supervisor inherits.
const (
	listenerFD = 3
	processFD  = 4 // readable once the program has exited
)

// recheckInterval is how soon a waiting sync notices a shorter delay.
const recheckInterval = 10 * time.Millisecond

// supervisor delays the syncs of one program.
type supervisor struct {
	state   *state
	waiting []waitingSync // oldest first
}

type waitingSync struct {
	id    uint64
	began time.Time
}

// supervise runs until the program exits. It waits in ppoll, because Go's timers can be a
// millisecond late.
func supervise(statePath string) (err error) {
	var s supervisor
	if s.state, err = mapState(statePath); err != nil {
		return err
	}
	for {
		if err := s.releaseDue(); err != nil {
			return err
		}
		events := []unix.PollFd{{Fd: processFD, Events: unix.POLLIN}, {Fd: listenerFD, Events: unix.POLLIN}}
		if _, err := unix.Ppoll(events, s.timeout(), nil); err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		if events[0].Revents != 0 {
			return nil
		}
		if events[1].Revents&unix.POLLIN == 0 {
			continue
		}
		if err := s.receive(); err != nil {
			return err
		}
	}
}

// timeLeft returns how long the oldest sync must still wait.
func (s *supervisor) timeLeft() time.Duration {
	return max(0, time.Duration(s.state.delay.Load())-time.Since(s.waiting[0].began))
}

// timeout returns nil if no sync waits.
func (s *supervisor) timeout() *unix.Timespec {
	if len(s.waiting) == 0 {
		return nil
	}
	timeout := unix.NsecToTimespec(int64(min(s.timeLeft(), recheckInterval)))
	return &timeout
}

// receive queues the next sync.
func (s *supervisor) receive() error {
	var notification struct { // seccomp_notif
		id uint64
		_  [72]byte
	}
	if found, err := control(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&notification)); !found {
		return err
	}
	s.waiting = append(s.waiting, waitingSync{notification.id, time.Now()})
	if s.state.delay.Load() > 0 {
		s.state.delayed.Add(1)
	}
	return nil
}

// releaseDue lets the kernel execute the syncs that have waited long enough.
func (s *supervisor) releaseDue() error {
	for len(s.waiting) > 0 && s.timeLeft() == 0 {
		response := struct { // seccomp_notif_resp
			id    uint64
			_     [12]byte
			flags uint32
		}{id: s.waiting[0].id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		if _, err := control(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response)); err != nil {
			return err
		}
		s.waiting = s.waiting[1:]
	}
	return nil
}

// control makes a request about one sync. That sync is not found if a signal has ended it.
func control(request uintptr, argument unsafe.Pointer) (found bool, err error) {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, listenerFD, request, uintptr(argument)); errno {
		case 0:
			return true, nil
		case unix.ENOENT:
			return false, nil
		case unix.EINTR:
		default:
			return false, errno
		}
	}
}
