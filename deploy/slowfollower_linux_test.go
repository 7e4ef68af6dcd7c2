package deploy

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// A stand-in plays the node, because only its answers to the health checks matter.
func TestHAProxyKeepsRedisConnectionsOfASlowFollower(t *testing.T) {
	need.Program(t, "haproxy")
	var failed atomic.Value // the failed checks
	var probes atomic.Int64
	failed.Store("")
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		defer probes.Add(1)
		body := "ok\n"
		if checks := failed.Load().(string); checks != "" {
			w.WriteHeader(http.StatusServiceUnavailable)
			body = checks + "not ready\n"
		}
		_, _ = io.WriteString(w, body)
	}))
	defer node.Close()

	s := siteWithoutNode(t)
	s.node.HTTPAddr = node.Listener.Addr().String()
	settings := s.localSettings("haproxy/haproxy.cfg", "bind :80", "bind "+s.node.PeerAddr, "bind :6379", "bind "+s.address,
		"timeout check 3s", "timeout check 1m", "timeout connect 2s", "timeout connect 1m") // a busy machine is slow to answer
	settings = regexp.MustCompile(`(?m)^ +server n[23] .*$`).ReplaceAllString(settings, "")
	settings = strings.NewReplacer("10.0.0.1:6381", startEcho(t), "inter 1s", "inter 200ms").Replace(settings)
	s.start(nil, "haproxy", "-db", "-n", "100", "-f", s.write("haproxy.cfg", settings))

	var redis net.Conn
	echoes := func() bool {
		_, err := io.WriteString(redis, "x")
		if err == nil {
			_, err = redis.Read(make([]byte, 1))
		}
		return err == nil
	}
	await.True(t, "HAProxy listens", func() bool {
		var err error
		redis, err = net.Dial("tcp", s.address)
		return err == nil
	})
	defer func() { _ = redis.Close() }()

	const slow = "[-]disk_speed its syncs take 200ms\n"
	failed.Store(slow)
	before := probes.Load()
	await.True(t, "several health checks", func() bool { return probes.Load() >= before+10 })
	if !echoes() {
		t.Fatal("the connection to a slow follower was closed")
	}
	failed.Store("[-]leader an election is in progress\n" + slow)
	await.True(t, "the connection ends", func() bool { return !echoes() })
}

// startEcho returns the address of a server that echoes what its first client sends.
func startEcho(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(t.Context(), func() { _ = listener.Close() })
	go func() {
		if conn, err := listener.Accept(); err == nil {
			_, _ = io.Copy(conn, conn)
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}
