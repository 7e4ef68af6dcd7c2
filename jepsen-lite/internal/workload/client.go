package workload

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"tally/jepsen-lite/history"
)

// client sends requests to one node, one after another.
type client struct {
	lane     lane
	node     Node
	random   *rand.Rand
	http     *http.Client
	recorder *history.Recorder
	timeout  time.Duration
	final    bool // all faults are healed
	// nodeTimeout shortens how long the node may take for a request. 0 means the node's own limit.
	nodeTimeout time.Duration

	process int // history process ID; replaced after each unknown outcome
	// revisions are the last modRevisions that the client saw, for conditional sets.
	revisions map[string]uint64
}

const (
	// dialTimeout is shorter than Config.Timeout, so that a request to an unreachable node is known
	// to have failed.
	dialTimeout = time.Second
	// failurePause limits how often a client calls a node that is dead or refuses requests.
	failurePause = 50 * time.Millisecond
)

// newTransport returns a transport with its own connections.
func (s *Suite) newTransport() *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			return s.config.Dial(ctx, network, address)
		},
		MaxIdleConnsPerHost: 256,
		DisableCompression:  true,
	}
}

func (s *Suite) newClient(l lane, node Node, transport *http.Transport, random *rand.Rand) *client {
	return &client{
		lane:      l,
		node:      node,
		random:    random,
		http:      &http.Client{Transport: transport},
		recorder:  s.config.Recorder,
		timeout:   s.config.Timeout,
		process:   s.config.Recorder.NewProcess(),
		revisions: map[string]uint64{},
	}
}

// one sends an operation with one part.
func (c *client) one(ctx context.Context, part history.Part) (history.Type, history.Reply) {
	return c.do(ctx, history.Op{Kind: part.Kind, Parts: []history.Part{part}})
}

// do sends one operation once and returns its outcome. If ctx ends, it still waits for the reply to
// a request that was sent.
func (c *client) do(ctx context.Context, op history.Op) (history.Type, history.Reply) {
	op.Workload, op.Node, op.Final = c.lane.workload, c.node.ID, c.final
	id, err := c.recorder.Invoke(c.process, op)
	if err != nil {
		return history.TypeFail, history.Reply{} // nothing was sent, and the run is over
	}
	transport, reply := c.exchange(ctx, id, &op)
	outcome := history.Classify(op.Kind, transport, reply)
	c.recorder.Complete(c.process, id, outcome, reply)
	if outcome == history.TypeInfo {
		c.process = c.recorder.NewProcess()
	}
	if reply.Status == 0 || reply.Status == http.StatusTooManyRequests || reply.Status >= 500 {
		sleep(ctx, failurePause)
	}
	return outcome, reply
}

// exchange sends a request and reads the reply.
func (c *client) exchange(ctx context.Context, id uint64, op *history.Op) (history.Transport, history.Reply) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timeout)
	defer cancel()
	if c.lane.workload == "redis" {
		return c.exchangeRedis(ctx, id, op)
	}
	request, err := newRequest(ctx, c.node.URL, op)
	if err != nil {
		return history.NeverSent, history.Reply{Error: err.Error()}
	}
	request.Header.Set("X-Request-Id", strconv.FormatUint(id, 10))
	if c.nodeTimeout > 0 {
		request.Header.Set("X-Tally-Timeout", c.nodeTimeout.String())
	}
	response, err := c.http.Do(request)
	if err != nil {
		return transportOf(err), history.Reply{Error: err.Error()}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return history.Broken, history.Reply{Status: response.StatusCode, Error: err.Error()}
	}
	reply, err := readReply(response, body, op)
	if err != nil {
		return history.Broken, history.Reply{Status: response.StatusCode, Error: err.Error(), Malformed: true}
	}
	return history.Answered, reply
}

// transportOf distinguishes a connection that could not be made, so nothing was sent, from one that
// broke.
func transportOf(err error) history.Transport {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return history.NeverSent
	}
	return history.Broken
}

// newRequest returns the HTTP request of an operation.
func newRequest(ctx context.Context, nodeURL string, op *history.Op) (*http.Request, error) {
	method, path, body := route(op)
	var content io.Reader
	if body != nil {
		content = bytes.NewReader(body)
	}
	request, err := newRawRequest(ctx, method, nodeURL, path, content)
	if err != nil {
		return nil, err
	}
	// The history must have every attempt, so net/http must not repeat a change.
	request.GetBody = nil
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	if op.User != "" {
		request.Header.Set("X-Tally-User", op.User)
	}
	if op.Key != "" {
		// With the canonical name, net/http repeats a request without a body if its connection breaks.
		request.Header["idempotency-key"] = []string{op.Key}
	}
	if condition := op.Parts[0].IfRevision; condition != nil && op.Kind == history.Set {
		if *condition == 0 {
			request.Header.Set("If-None-Match", "*")
		} else {
			request.Header.Set("If-Match", strconv.Quote(strconv.FormatUint(*condition, 10)))
		}
	}
	return request, nil
}

// newRawRequest returns a request whose path and query are sent unchanged. net/http would escape
// more characters than browsers and curl do.
func newRawRequest(ctx context.Context, method, nodeURL, path string, body io.Reader) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, method, nodeURL, body)
	if err != nil {
		return nil, err
	}
	request.URL.Opaque, request.URL.RawQuery, _ = strings.Cut(path, "?")
	return request, nil
}

// segment escapes only the characters that would end a path segment or the request line.
func segment(text string) string {
	return strings.NewReplacer("%", "%25", "/", "%2F", "?", "%3F", "#", "%23", " ", "%20").Replace(text)
}

func groupPath(group string) string { return "/v1/groups/" + segment(group) }

func contributionsPath(group, key string) string {
	return groupPath(group) + "/counters/" + segment(key) + "/contributions"
}

// route returns the method, path and body of an operation.
func route(op *history.Op) (method, path string, body []byte) {
	if op.Kind == history.Batch {
		return http.MethodPost, "/v1/batch", batchBody(op.Parts)
	}
	part := op.Parts[0]
	if part.Rank != nil {
		return http.MethodGet, pagePath(&part), nil
	}
	if op.Kind == history.Read && part.Hold != "" {
		return http.MethodPost, "/v1/query", holdQuery(&part)
	}
	group := groupPath(part.Group)
	query := url.Values{}
	if part.Contributor != "" {
		query.Set("user", part.Contributor)
	}
	if len(part.Keys) > 0 {
		query["key"] = part.Keys
	}
	switch op.Kind {
	case history.Read:
		method = http.MethodGet
	case history.Stale:
		method = http.MethodGet
		query.Set("consistency", "stale")
	case history.Delete:
		method = http.MethodDelete
		if part.All {
			query.Set("all", "true")
		}
	case history.Set:
		return http.MethodPut, group + "/counters", countersBody(&part)
	case history.Confirm:
		if part.Counters != nil {
			body = countersBody(&history.Part{Counters: part.Counters})
		}
		return http.MethodPost, group + "/holds/" + part.Hold + "/confirm", body
	case history.Release:
		return http.MethodDelete, group + "/holds/" + part.Hold, nil
	case history.Contribute:
		return http.MethodPut, contributionsPath(part.Group, part.Counters[0].Key) + "/" + segment(part.Contributor), valueBody(&part)
	case history.IncreaseContribution:
		return http.MethodPost, contributionsPath(part.Group, part.Counters[0].Key) + "/" + segment(part.Contributor) + "/increase", valueBody(&part)
	case history.Withdraw:
		return http.MethodDelete, contributionsPath(part.Group, part.Keys[0]) + "/" + segment(part.Contributor), nil
	default:
		return http.MethodPost, group + "/" + string(op.Kind), countersBody(&part)
	}
	path = group + "/counters"
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return method, path, nil
}
