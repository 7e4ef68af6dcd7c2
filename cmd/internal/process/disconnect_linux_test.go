package process

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestDisconnectEndsOwnSocketsOnly(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	connect := func() (near, far net.Conn) {
		near, dialErr := net.Dial("tcp", listener.Addr().String())
		far, acceptErr := listener.Accept()
		if err := errors.Join(dialErr, acceptErr); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = near.Close(), far.Close() })
		_ = near.SetDeadline(time.Now().Add(time.Minute))
		return near, far
	}
	client, _ := connect() // its other end belongs to this process
	output, logServer := connect()
	for _, conn := range []net.Conn{client, output, logServer} {
		markInherited(t, conn)
	}

	disconnect()

	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("an open connection got %v, want its end", err)
	}
	if _, err := net.Dial("tcp", listener.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection got %v, want a refusal", err)
	}
	if _, err := io.WriteString(output, "x"); err != nil {
		t.Errorf("an inherited connection got %v", err)
	}
}

func markInherited(t *testing.T, conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	controlErr := raw.Control(func(fd uintptr) { _, err = unix.FcntlInt(fd, unix.F_SETFD, 0) })
	if err := errors.Join(controlErr, err); err != nil {
		t.Fatal(err)
	}
}
