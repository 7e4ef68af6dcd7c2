package rafttransport

import (
	"bytes"
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestClosingLogsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		logger := hclog.New(&hclog.LoggerOptions{Output: &log})
		ctx, cancel := context.WithCancel(t.Context())
		transport := &Transport{ctx: ctx, config: Config{Logger: logger}}
		sender := transport.newLibrary(RequestTimeout)

		raw, _ := net.Pipe()
		conn := &receivingConn{Conn: raw, closed: make(chan struct{})}
		listener := &singleListener{conn: conn, accepted: true, closed: make(chan struct{})}
		receiver := raft.NewNetworkTransportWithLogger(listener, 0, 0, logger)

		// The context and the connection end before the library is closed.
		cancel()
		_ = conn.Close()
		synctest.Wait()
		_ = sender.Close()
		_ = receiver.Close()
		synctest.Wait()
		if log.Len() > 0 {
			t.Errorf("the log has %s", &log)
		}
	})
}
