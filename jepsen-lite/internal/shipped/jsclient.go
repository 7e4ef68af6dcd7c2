//go:build linux

package shipped

import (
	"context"
	"errors"
	"fmt"

	"tally/jepsen-lite/history"
)

// jsClient is one JavaScript client in Node.js.
type jsClient struct {
	process   *nodeJS
	id        int
	endpoints []string
	transport string
}

// The ways in which a JavaScript client can receive changes.
const (
	socket = "socket"
	stream = "stream"
	poll   = "poll"
)

// tenantFetch is the transport of a client whose fetch names the tenant of each call.
const tenantFetch = "tenants"

func newJSClient(ctx context.Context, process *nodeJS, endpoints []string, transport string) (*jsClient, error) {
	c := &jsClient{process: process, endpoints: endpoints, transport: transport}
	a, err := c.ask(ctx, request{Call: "connect", Endpoints: endpoints, Transport: transport, Group: beatGroup})
	c.id = a.ID
	return c, err
}

// close returns an error if the client was meant to test sockets, and no socket has worked. The client
// itself ends with the process.
func (c *jsClient) close() error {
	if c.transport != socket {
		return nil
	}
	a, err := c.ask(context.Background(), request{Call: "sockets", Endpoints: c.endpoints})
	if err == nil && a.Value == 0 {
		err = fmt.Errorf("no JavaScript client has received data on a socket of %v", c.endpoints)
	}
	return err
}

// follow passes the answers to receive, until it returns false or the client reports an error. It
// returns the last answer.
func (c *jsClient) follow(ctx context.Context, r request, receive func(answer) bool) (last answer, err error) {
	r.Client = c.id
	err = c.process.do(ctx, r, func(a answer) bool {
		last = a
		return a.Error == "" && receive(a)
	})
	if last.Error != "" {
		err = errors.New(last.Error)
	}
	return last, err
}

func (c *jsClient) ask(ctx context.Context, r request) (answer, error) {
	return c.follow(ctx, r, func(answer) bool { return false })
}

func (c *jsClient) awaitIdle(ctx context.Context) {
	_, _ = c.ask(ctx, request{Call: "idle"}) // if the process has ended, the calls of the burst report it
}

func (c *jsClient) increase(ctx context.Context, group string, change *history.ReportedChange) {
	a, err := c.ask(ctx, request{Call: "increase", Group: group, Key: change.Key, Delta: change.Delta, Excessive: change.Excessive, Tenant: change.Tenant})
	if err == nil {
		change.Outcome, change.Value = history.TypeOK, a.Value
		return
	}
	change.Outcome, change.Code, change.Error = history.TypeInfo, a.Code, err.Error()
	if a.Definite {
		change.Outcome = history.TypeFail
	}
}

func (c *jsClient) read(ctx context.Context, group string) (int64, error) {
	a, err := c.ask(ctx, request{Call: "read", Group: group, Key: history.BeatKey})
	return a.Value, err
}

func (c *jsClient) watch(ctx context.Context, group string, show func(int64)) error {
	return c.view(ctx, "watch", group, show)
}

func (c *jsClient) live(ctx context.Context, group string, show func(int64)) error {
	return c.view(ctx, "live", group, show)
}

func (c *jsClient) view(ctx context.Context, call, group string, show func(int64)) error {
	_, err := c.follow(ctx, request{Call: call, Group: group, Key: history.BeatKey}, func(a answer) bool {
		show(a.Value)
		return true
	})
	return err
}

func (c *jsClient) consume(ctx context.Context, prefix, cursor string, receive func(history.ReportedPage) bool) error {
	_, err := c.follow(ctx, request{Call: "consume", Prefix: prefix, Cursor: cursor}, func(a answer) bool {
		if !receive(a.Page) {
			return false
		}
		c.process.send(request{ID: a.ID, Call: "next"})
		return true
	})
	return err
}
