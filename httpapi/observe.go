package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"tally/counter"
	"tally/docs"
	"tally/httpapi/internal/encode"
)

// The routes about this process.

func (c *call) livez() *counter.Error {
	c.out = append(c.out, "ok"...)
	return c.replyText(http.StatusOK)
}

func (c *call) readyForReads() *counter.Error { return c.readyz(false) }

func (c *call) readyForWrites() *counter.Error { return c.readyz(true) }

// probeOptions answers OPTIONS on the path of a probe. It fails if GET would, because HAProxy checks
// with this method by default. A browser's preflight request must succeed even then.
func (c *call) probeOptions() *counter.Error {
	if c.route.path == "/livez" || c.r.Header.Get("Access-Control-Request-Method") != "" {
		return c.options()
	}
	writes := c.route.path == "/readyz/writes"
	for _, check := range c.handler.config.Backend.Ready(writes) {
		if !check.OK {
			return c.readyz(writes)
		}
	}
	return c.options()
}

// readyz replies "ok" or "not ready", after one line for each failed check. With
// ?verbose there is a line for each check.
func (c *call) readyz(writes bool) *counter.Error {
	status := http.StatusOK
	for _, check := range c.handler.config.Backend.Ready(writes) {
		if !check.OK {
			status = http.StatusServiceUnavailable
		}
		if (c.query.verbose || !check.OK) && c.checkStranger() == nil { // checks name members and addresses
			c.out = appendCheck(c.out, check)
		}
	}
	switch {
	case status == http.StatusOK:
		c.out = append(c.out, "ok"...)
	default:
		c.out = append(c.out, "not ready"...)
		c.w.Header()["Retry-After"] = []string{"1"}
	}
	return c.replyText(status)
}

func appendCheck(out []byte, check counter.Check) []byte {
	mark := "[+]"
	if !check.OK {
		mark = "[-]"
	}
	out = append(append(out, mark...), check.Name...)
	if check.Detail != "" {
		out = append(append(out, ' '), check.Detail...)
	}
	return append(out, '\n')
}

// metrics replies with the metrics. Collecting them is expensive and the route may be open to
// everyone, so only one call collects at a time. The reply is buffered, so that a client that does
// not read delays nobody.
func (c *call) metrics() *counter.Error {
	// Wait for the eviction, not for the request's context. A client can keep the context from
	// ending by sending one more byte.
	var evicted <-chan struct{}
	if c.conn != nil {
		evicted = c.conn.Evicted
	}
	select {
	case c.handler.scraping <- struct{}{}:
	case <-evicted:
		return counter.Errorf(counter.Overloaded, "the connection was closed to make room for another")
	case <-time.After(c.handler.config.RequestTimeout):
		return counter.Errorf(counter.Overloaded, "too many clients read the metrics; try again later")
	}
	buffered := &bufferedReply{call: c, status: http.StatusOK}
	func() {
		defer func() { <-c.handler.scraping }()
		c.handler.scrape.ServeHTTP(buffered, c.r)
	}()
	return c.reply(buffered.status, c.w.Header()["Content-Type"])
}

// bufferedReply is an http.ResponseWriter that collects the body in call.out.
type bufferedReply struct {
	call   *call
	status int
}

func (b *bufferedReply) Header() http.Header    { return b.call.w.Header() }
func (b *bufferedReply) WriteHeader(status int) { b.status = status }

func (b *bufferedReply) Write(data []byte) (int, error) {
	b.call.out = append(b.call.out, data...)
	return len(data), nil
}

// openAPI is the body of GET /openapi.yaml, and must not be changed. All replies share it, because
// it is large and callers need no token.
var openAPI = []byte(docs.OpenAPI)

func (c *call) openapi() *counter.Error {
	return c.replyWith(http.StatusOK, encode.YAMLType, openAPI)
}

// welcome replies with commands to paste into a terminal.
func (c *call) welcome() *counter.Error {
	config := &c.handler.config
	url := cmp.Or(config.ListenURL, "http://"+c.r.Host)
	c.out = fmt.Appendf(c.out, `# Tally %[1]s, node %[2]s. Open the console at %[3]s/console/ or paste into a terminal:
curl -X POST %[3]s/v1/groups/room/counters/likes/increase
curl -X PUT %[3]s/v1/groups/room/counters -H 'Content-Type: application/json' -d '{"counters":{"likes":10,"views":100}}'
curl %[3]s/v1/groups/room/counters
curl %[3]s/v1/cluster
curl %[3]s/openapi.yaml`, config.Version, config.NodeID, url)
	return c.replyText(http.StatusOK)
}
