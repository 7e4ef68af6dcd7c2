package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"time"

	"tally/counter"
	"tally/internal/encoding/opjson"
)

// Watch yields every change of a group's counters exactly once and in order. If the connection
// breaks or the node fails, it continues on another node without a gap. After an interruption that
// is longer than the history of the nodes, it yields a reset with the current state: see [Event].
//
// It starts with a reset unless [After], [FromNow] or [From] is given. It ends when the caller
// breaks out of the loop, or after yielding an error: when ctx ends, or after a permanent refusal
// such as counter.Forbidden. While no node answers, it keeps trying.
func (c *Client) Watch(ctx context.Context, group string, options ...WatchOption) iter.Seq2[Event, error] {
	var o watchOptions
	for _, option := range options {
		option(&o)
	}
	return func(yield func(Event, error) bool) {
		if err := checkWatch(group, o.keys); err != nil {
			yield(Event{}, err)
			return
		}
		w := &watch{client: c, position: o.position, stall: stall{report: o.stalled}, request: func(position string) *request {
			query := url.Values{"key": o.keys}
			if position != "" {
				query.Set("after", position)
			}
			return &request{method: http.MethodGet, path: groupPath(group, "watch", query), header: streamHeader()}
		}}
		w.yield(ctx, func(e Event, err error) bool {
			if err == nil && e.Group != group {
				yield(Event{}, fmt.Errorf("client: the watch of the group %q has an event of %q; a proxy must pass paths unchanged", group, e.Group))
				return false
			}
			return yield(e, err)
		})
	}
}

// WatchGroups is Watch for up to 1,000 groups on one connection. Each group starts with a reset.
// The changes of all groups are in the order of the log, those of a batch together. It can start only
// with [From]: groups that were part of the earlier watch continue, others start with a reset.
func (c *Client) WatchGroups(ctx context.Context, groups []Selection, options ...WatchOption) iter.Seq2[Event, error] {
	var o watchOptions
	for _, option := range options {
		option(&o)
	}
	return func(yield func(Event, error) bool) {
		for _, one := range groups {
			if err := checkNames(one.Group, one.Keys); err != nil {
				yield(Event{}, err)
				return
			}
		}
		w := &watch{client: c, position: o.position, stall: stall{report: o.stalled}, request: func(position string) *request {
			return &request{method: http.MethodPost, path: "/v1/watch", header: streamHeader(), body: appendSelections(nil, groups, position)}
		}}
		w.yield(ctx, yield)
	}
}

// checkWatch returns an error if nodes would refuse the watch.
func checkWatch(group string, keys []string) error {
	if err := checkNames(group, keys); err != nil {
		return err
	}
	if length := len(url.Values{"key": keys}.Encode()); length > watchQueryBytesMax {
		return invalid(counter.Errorf(counter.InvalidRequest, "the keys need %d bytes in the URL, and at most %d are allowed; use fewer keys, or none to watch all counters", length, watchQueryBytesMax).WithParam("key"))
	}
	return nil
}

// watchQueryBytesMax leaves room for other headers within the 32 KiB that nodes accept.
const watchQueryBytesMax = 24 << 10

func streamHeader() http.Header { return http.Header{"Accept": {"text/event-stream"}} }

// appendSelections appends {"groups": [{"group": "a", "keys": ["x"]}], "cursor": "C"}.
func appendSelections(out []byte, groups []Selection, cursor string) []byte {
	out = append(out, `{"groups":[`...)
	for i, one := range groups {
		if i > 0 {
			out = append(out, ',')
		}
		out = opjson.AppendString(append(out, `{"group":`...), one.Group)
		if len(one.Keys) > 0 {
			out = opjson.AppendStrings(append(out, `,"keys":`...), one.Keys)
		}
		out = append(out, '}')
	}
	out = append(out, ']')
	if cursor != "" {
		out = opjson.AppendString(append(out, `,"cursor":`...), cursor)
	}
	return append(out, '}')
}

// watch is one watch with all its connections.
type watch struct {
	client  *Client
	request func(position string) *request
	// position is the position after the last complete message, where the next connection
	// continues. So no event is missed or repeated.
	position string
	failures int           // consecutive connections without a message, including the current one
	wait     time.Duration // Retry-After of the last refusal
	stall    stall
}

// errStopped means that the caller wants no more events.
var errStopped = errors.New("the loop has ended")

// yield yields the events, and the error that ends the watch.
func (w *watch) yield(ctx context.Context, yield func(Event, error) bool) {
	if err := w.run(ctx, yieldTo(yield)); err != errStopped {
		yield(Event{}, err)
	}
}

// yieldTo returns a function that yields events until the caller ends the loop.
func yieldTo(yield func(Event, error) bool) func([]Event) bool {
	return func(events []Event) bool {
		for _, e := range events {
			if !yield(e, nil) {
				return false
			}
		}
		return true
	}
}

// run advances the position for each message and then passes its events, possibly none, to receive.
// It returns errStopped if receive returns false.
func (w *watch) run(ctx context.Context, receive func([]Event) bool) error {
	return w.follow(ctx, func(m message) error { return w.takeEvents(m, receive) })
}

// follow passes each message to take, and reconnects until take returns errStopped or the watch
// fails. Any other error of take ends only the connection.
func (w *watch) follow(ctx context.Context, take func(message) error) error {
	for {
		err := w.client.open()
		if err == nil {
			err = w.connect(ctx, take)
		}
		if err == nil && !w.pause(ctx) {
			err = fmt.Errorf("client: %w", ctx.Err())
		}
		if err != nil {
			return err
		}
	}
}

// pause waits before the next connection, longer after each failure, so that not all clients
// reconnect at once.
func (w *watch) pause(ctx context.Context) bool {
	return sleep(ctx, max(w.wait, backoff(w.failures, backoffMin, backoffMax)))
}

// connect watches over one connection. It returns nil if the watch should reconnect.
func (w *watch) connect(ctx context.Context, take func(message) error) error {
	to := w.client.pickAny(ctx)
	w.failures++
	w.wait = 0
	connection, cancel := w.client.whileUsable(ctx, to)
	defer cancel()
	idle := time.AfterFunc(w.client.config.attemptTimeout, cancel)
	defer idle.Stop()
	response, _, failed := w.client.send(connection, to, w.request(w.position))
	idle.Stop()
	if failed != nil {
		w.note(ctx, to, failed)
		return nil
	}
	defer func() {
		cancel() // first, because Close can wait for the rest of the body
		_ = response.Body.Close()
	}()
	body := &idleReader{body: response.Body, idle: idle}
	if response.StatusCode != http.StatusOK {
		return w.refused(ctx, to, response, body)
	}
	w.client.note(ctx, to, nil)
	err := w.read(ctx, body, take)
	if err == errStopped {
		return err
	}
	w.note(ctx, to, &failure{err: err, definite: true})
	return nil
}

// note records a failed connection.
func (w *watch) note(ctx context.Context, to *endpoint, f *failure) {
	w.client.note(ctx, to, f)
	if ctx.Err() == nil {
		w.stall.failed(f.err, w.client.config.timeout)
	}
}

// refused returns an error, which ends the watch, if the refusal is permanent.
func (w *watch) refused(ctx context.Context, to *endpoint, response *http.Response, from io.Reader) error {
	body, err := readBounded(from, replyBytesMax)
	if err != nil {
		w.note(ctx, to, &failure{err: err, definite: true})
		return nil
	}
	f := refused(to, &request{}, response, body)
	w.note(ctx, to, f)
	if f.refusal == nil {
		return nil
	}
	if isTemporary(f.refusal.Code) {
		w.wait = f.refusal.RetryAfter
		return nil
	}
	if f.refusal.Code == counter.PositionTooOld && !isLost(f.refusal) && w.failures < w.client.endpoints.count() {
		w.client.endpoints.failed(to, f) // another node may still have the changes
		return nil
	}
	return fmt.Errorf("client: %w", f.refusal)
}

// read passes on the messages of the stream until it ends.
func (w *watch) read(ctx context.Context, from io.Reader, take func(message) error) error {
	messages := newStream(from)
	for {
		m, err := messages.next()
		if err != nil {
			return err
		}
		w.stall.end()
		w.client.prober.refresh(refreshInterval) // the client may make no other calls
		if err := take(m); err != nil {
			return err
		}
	}
}

// takeEvents advances the position, and passes the events of a message to receive.
func (w *watch) takeEvents(m message, receive func([]Event) bool) error {
	if m.event != "" && m.event != "message" && m.event != "progress" {
		// Skip other message types, such as "expired". If the token has expired, the next
		// connection attempt reports that.
		return nil
	}
	if m.id == "" || len(m.data) == 0 {
		return errors.New("a message has no position or no data")
	}
	events, err := decodeEvents(m.data, m.id)
	if err != nil {
		return err
	}
	w.position, w.failures = m.id, 0
	if !receive(events) {
		return errStopped
	}
	return nil
}

// idleTimeout is how long a stream may be idle. Nodes send something at least every 10 seconds.
const idleTimeout = 12 * time.Second

// idleReader reads a stream and ends it after idleTimeout without data. The time between calls of
// Read does not count.
type idleReader struct {
	body io.Reader
	idle *time.Timer
}

func (p *idleReader) Read(into []byte) (int, error) {
	p.idle.Reset(idleTimeout)
	defer p.idle.Stop()
	return p.body.Read(into)
}
