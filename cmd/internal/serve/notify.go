package serve

import (
	"context"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/server"
)

// The states that notify sends.
const (
	notifyReady    = "READY=1"
	notifyStopping = "STOPPING=1"
	notifyStatus   = "STATUS=" // the text for "systemctl status" follows
)

// notifyVariable names the socket of the service manager.
const notifyVariable = "NOTIFY_SOCKET"

// notifyTimeout is how long a stopping node waits for a service manager that does not read.
const notifyTimeout = time.Second

// notify tells the service manager the state of the node: see sd_notify(3). systemd sets
// NOTIFY_SOCKET if the unit has Type=notify. Without it, notify does nothing. While the manager's queue
// is full, notify waits until ctx ends, because a unit that misses READY=1 is starting for ever.
func (p *Program) notify(ctx context.Context, state string, logger hclog.Logger) {
	socket := p.getenv(notifyVariable)
	if socket == "" {
		return
	}
	if err := sendDatagram(ctx, socket, state); err != nil {
		logger.Warn("cannot report this node's state to systemd, which may keep waiting for it; check NOTIFY_SOCKET and the unit's Type", "state", state, "error", err)
	}
}

// statusInterval is how often a node that is not ready yet updates its reason in "systemctl status".
const statusInterval = time.Second

// awaitReady waits until the node is ready or ctx ends, and meanwhile tells the service manager why.
func (p *Program) awaitReady(ctx context.Context, n *server.Node, logger hclog.Logger) error {
	shown := ""
	for {
		interval, cancel := context.WithTimeout(ctx, statusInterval)
		err := n.WaitReady(interval)
		cancel()
		reason := ""
		if err != nil && ctx.Err() == nil {
			reason = waitingReason(n.Cluster().Ready(false))
		}
		if reason != shown {
			p.notify(ctx, notifyStatus+reason, logger)
			shown = reason
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// waitingReason returns the detail of a failed check as one line, because each line is a state of its
// own for systemd. It prefers the check "member", which explains why others fail.
func waitingReason(checks []counter.Check) string {
	reason := ""
	for _, check := range checks {
		if !check.OK && (reason == "" || check.Name == "member") {
			reason = "not ready: " + check.Detail
		}
	}
	return strings.Join(strings.Fields(reason), " ")
}

// announceReady tells the service manager that the node is ready, and then requests a reload if a
// file has changed since the start.
//
// While a unit is starting, systemd merges "systemctl reload" into the start: it reports success
// without sending the signal. The reload comes after the notification, so that no request can fall
// between the two.
func (p *Program) announceReady(ctx context.Context, files fileVersions, reloads chan<- os.Signal, logger hclog.Logger) {
	if p.getenv(notifyVariable) == "" {
		return
	}
	p.notify(ctx, notifyReady, logger)
	if !files.haveChanged() {
		return
	}
	select {
	case reloads <- syscall.SIGHUP:
	default: // a reload is already waiting
	}
}

func (p *Program) announceStop(logger hclog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), notifyTimeout)
	defer cancel()
	p.notify(ctx, notifyStopping, logger)
}

func sendDatagram(ctx context.Context, socket, message string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // this ends a blocked write
	defer stop()
	_, err = conn.Write([]byte(message))
	return err
}
