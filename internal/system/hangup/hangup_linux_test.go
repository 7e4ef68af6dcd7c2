package hangup_test

import (
	"io"
	"net"
	"testing"

	"tally/internal/system/hangup"
	"tally/internal/testkit/await"
)

func TestHasClosedLooksPastUnreadData(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(err)
	defer func() { _ = listener.Close() }()
	client, err := net.Dial("tcp", listener.Addr().String())
	check(err)
	defer client.Close()
	conn, err := listener.AcceptTCP()
	check(err)
	defer func() { _ = conn.Close() }()

	_, err = io.WriteString(client, "unread")
	check(err)
	if hangup.HasClosed(conn) {
		t.Fatal("an open connection counts as closed")
	}
	check(client.Close())
	await.True(t, "the end to be seen", func() bool { return hangup.HasClosed(conn) })
	if data, err := io.ReadAll(conn); err != nil || string(data) != "unread" {
		t.Errorf("read %q, %v", data, err)
	}
}
