package serve

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
	"tally/server"
)

// TestServiceManagerIsNotified: a node tells systemd when it is ready and when it stops.
func TestServiceManagerIsNotified(t *testing.T) {
	dir := t.TempDir()
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = socket.Close() }()
	received := func() string {
		t.Helper()
		if err := socket.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		for message := make([]byte, 100); ; {
			n, err := socket.Read(message)
			if err != nil {
				t.Fatal(err)
			}
			if state := string(message[:n]); !strings.HasPrefix(state, notifyStatus) { // a slow start has a status
				return state
			}
		}
	}

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	exited := make(chan int, 1)
	p := &Program{
		Environ: []string{"NOTIFY_SOCKET=" + socket.LocalAddr().String()},
		Stdout:  new(output), Stderr: new(output),
		Exit: func(code int) { t.Errorf("the process was ended at once with code %d", code) },
	}
	go func() {
		exited <- p.Run(ctx, []string{"--data-dir", filepath.Join(dir, "data"), "--http-addr=127.0.0.1:0", "--peer-addr=127.0.0.1:0"})
	}()
	if got := received(); got != notifyReady {
		t.Errorf("the first message is %q, want %q", got, notifyReady)
	}
	stop()
	if got := received(); got != notifyStopping {
		t.Errorf("the second message is %q, want %q", got, notifyStopping)
	}
	if code := <-exited; code != exitOK {
		t.Errorf("exit code %d", code)
	}
}

func TestReadyWaitsForABusyServiceManager(t *testing.T) {
	need.Slow(t)
	address := &net.UnixAddr{Name: filepath.Join(t.TempDir(), "notify"), Net: "unixgram"}
	socket, err := net.ListenUnixgram("unixgram", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = socket.Close() }()
	for err == nil { // until the queue has been full for a while
		ctx, cancel := context.WithTimeout(t.Context(), notifyTimeout)
		err = sendDatagram(ctx, address.Name, "other")
		cancel()
	}
	announced := make(chan struct{})
	go func() {
		defer close(announced)
		p := &Program{Environ: []string{"NOTIFY_SOCKET=" + address.Name}}
		p.announceReady(t.Context(), nil, nil, hclog.NewNullLogger())
	}()
	select {
	case <-announced:
	case <-time.After(2 * notifyTimeout):
	}
	if err := socket.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	for message := make([]byte, 100); !strings.HasPrefix(string(message), notifyReady); {
		if _, err := socket.Read(message); err != nil {
			t.Fatal(err)
		}
	}
	<-announced
}

// "systemctl status" says what a node waits for, and stops saying it when the node is ready.
func TestServiceManagerShowsWhyTheNodeWaits(t *testing.T) {
	dir := t.TempDir()
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	if err := socket.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	receiveUntil := func(text string) (before string) {
		t.Helper()
		for message := make([]byte, 2000); ; {
			n, err := socket.Read(message)
			if err != nil {
				t.Fatalf("no message with %q after %q: %v", text, before, err)
			}
			if strings.Contains(string(message[:n]), text) {
				return before
			}
			before = string(message[:n])
		}
	}
	data := t.TempDir()
	if _, err := storage.SetAside(data); err != nil {
		t.Fatal(err)
	}
	p := &Program{
		Environ: []string{"NOTIFY_SOCKET=" + socket.LocalAddr().String()},
		Stdout:  new(output), Stderr: new(output),
		Exit: func(code int) { t.Errorf("the process was ended at once with code %d", code) },
	}
	runInBackground(t, p, "--data-dir", data)
	receiveUntil("data of this node was set aside")
	if err := os.RemoveAll(filepath.Join(data, "old")); err != nil {
		t.Fatal(err)
	}
	if last := receiveUntil(notifyReady); last != notifyStatus {
		t.Errorf("the ready node still has the status %q", last)
	}
}

// Another node's text must not become a state of its own.
func TestStatusIsOneLine(t *testing.T) {
	got := waitingReason([]counter.Check{{Name: "leader", Detail: "none"}, {Name: "member", Detail: "refused\nREADY=1"}})
	if want := "not ready: refused READY=1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestFilesAreReloadedWhenTheNodeIsReady: systemd reports success for a reload of a unit that is
// still starting, but never sends the signal.
func TestFilesAreReloadedWhenTheNodeIsReady(t *testing.T) {
	dir := t.TempDir()
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	config := filepath.Join(dir, "tally.yaml")
	write(t, config, "log-level: info\n")
	var log output
	p := &Program{
		Environ: []string{"NOTIFY_SOCKET=" + socket.LocalAddr().String()},
		Stdout:  new(output), Stderr: &log,
		Exit: func(code int) { t.Errorf("the process was ended at once with code %d", code) },
		// The node has read the file by now, and is not ready yet.
		Configure: func(*server.Config, []string) error { return os.WriteFile(config, []byte("log-level:  warn\n"), 0o600) },
	}
	runInBackground(t, p, "--config", config)
	await.True(t, "the new log level", func() bool { return strings.Contains(log.String(), `"log_level":"warn"`) })
}

// A wrapper may pass the configuration through a pipe, or delete it after the start.
func TestOnlyChangedRegularFilesAreReloadedWhenTheNodeIsReady(t *testing.T) {
	dir := t.TempDir()
	s := defaultSettings()
	s.ConfigFile, s.Node.JWTSecretFile, s.Node.RevokedTokensFile = filepath.Join(dir, "pipe"), filepath.Join(dir, "secret"), filepath.Join(dir, "revoked")
	if err := syscall.Mkfifo(s.ConfigFile, 0o600); err != nil {
		t.Fatal(err)
	}
	write(t, s.Node.JWTSecretFile, "secret")
	write(t, s.Node.RevokedTokensFile, "")
	files := s.reloadedFiles()
	if err := os.Remove(s.Node.JWTSecretFile); err != nil {
		t.Fatal(err)
	}
	if len(files) != 2 || files.haveChanged() {
		t.Errorf("nothing has changed yet, but %v say so", files)
	}
	write(t, s.Node.RevokedTokensFile, "ann: 9999-01-01T00:00:00Z")
	if !files.haveChanged() {
		t.Error("a replaced file was not noticed")
	}
}
