package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"net/http"
	"net/http/httptrace"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"tally/counter"
	"tally/internal/opjson"
)

// Concurrent calls share requests. Retries do, too: otherwise a failover would open a connection for
// each call.

// sharedForm is a kind of request that carries many calls. Its reply is {"results":[...]}.
type sharedForm struct {
	path     string
	field    string // of the body, with the list of parts
	partsMax int
	changes  bool
}

// The forms. A user's query can have only 100 parts. The same holds for a user's bulk, but that is
// far above a user's rate limit.
var (
	sharedChanges    = &sharedForm{path: "/v1/bulk", field: "changes", partsMax: 500, changes: true}
	sharedReads      = &sharedForm{path: queryPath, field: "reads", partsMax: 100}
	sharedStaleReads = &sharedForm{path: withQuery(queryPath, staleQuery()), field: "reads", partsMax: 100}
)

const (
	// partBytesMax is the size of the largest part. A larger call gains little, and would delay others.
	partBytesMax = 8 << 10
	// sharedTimeMin is the shortest time limit of an attempt that can afford to wait in a queue.
	sharedTimeMin = 4 * lanePatience
	// unsharedTime is how long calls are sent alone to an endpoint that does not know a form.
	unsharedTime = time.Minute
	// sharedLossesMax is how many responses a call loses before it is sent alone. The cause can be
	// a proxy that fails on shared requests.
	sharedLossesMax = 2
	// loneRetriesMax is how many calls that have left their shared requests are sent at once.
	loneRetriesMax = 128
)

// answer is what a shared request has for one call.
type answer struct {
	text   []byte   // the call's result
	resent bool     // see reply
	failed *failure // the request failed as a whole
	alone  bool     // the request changed nothing, and the call may succeed alone
}

// mayShare reports whether a call can be part of a shared request. The hooks of a trace in ctx
// expect a request of their own.
func (c *Client) mayShare(ctx context.Context, r *request) bool {
	if c.lanes == nil || r.form == nil || len(r.part) > partBytesMax {
		return false
	}
	return c.config.sharing != nil || httptrace.ContextClientTrace(ctx) == nil
}

// attemptShared is like attemptBy, but may share the request with other calls. limit is the time
// until the deadline. The wait needs no timer, because a shared request ends with its first deadline.
func (c *Client) attemptShared(ctx context.Context, deadline time.Time, limit time.Duration, to *endpoint, r *request) *failure {
	// A token source may return another token for each context.
	token, err := c.tokenBy(ctx, deadline)
	if err != nil {
		return &failure{err: err, definite: true, local: true}
	}
	w := &waiter{ctx: ctx, part: r.part, key: r.key, deadline: deadline}
	turn := c.lanes.join(laneKey{to: to, form: r.form, token: token, limit: roundLimit(limit)}, w)
	if turn == nil {
		select {
		case <-w.done:
			turn = w.turn
		case <-ctx.Done():
			sent := c.lanes.leave(w)
			return &failure{err: fmt.Errorf("%s: %w", to.url, ctx.Err()), definite: !sent || !r.changes}
		}
	}
	if turn != nil {
		defer c.lanes.finish(turn)
	} else if f, alone := w.answer.judge(to, r); !alone {
		return f
	}
	if ctx.Err() != nil {
		return &failure{err: fmt.Errorf("%s: %w", to.url, ctx.Err()), definite: true}
	}
	withToken := *r
	withToken.token = new(token)
	if turn == nil {
		return c.retryAlone(ctx, deadline, to, &withToken)
	}
	return c.attemptBy(ctx, deadline, to, &withToken)
}

// retryAlone is attemptBy for a call that a shared request has not served. Thousands of calls can
// come here at once, so they take turns.
func (c *Client) retryAlone(ctx context.Context, deadline time.Time, to *endpoint, r *request) *failure {
	// Half of the time is left for the node, so that it can answer before the deadline.
	waiting, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	select {
	case c.loneRetries <- struct{}{}:
		defer func() { <-c.loneRetries }()
		return c.attemptBy(ctx, deadline, to, r)
	case <-waiting.Done():
		return &failure{err: fmt.Errorf("%s: waiting for the retries of other calls: %w", to.url, waiting.Err()), definite: true, local: true}
	}
}

// roundLimit rounds a time limit down, by less than a fifth. A shared request ends with the first
// deadline of its calls, so only calls with similar limits share one.
func roundLimit(limit time.Duration) time.Duration {
	dropped := bits.Len64(uint64(limit)) - 3
	return limit >> dropped << dropped
}

// sendShared sends one request for the calls, and sets their answers.
func (c *Client) sendShared(ctx context.Context, key laneKey, calls []*waiter) {
	deadline := calls[0].deadline
	for _, w := range calls {
		if w.deadline.Before(deadline) {
			deadline = w.deadline
		}
	}
	if c.config.sharing == nil {
		// The transport is plain, but its dialer may expect the values of a call.
		ctx = c.withValuesOf(ctx, calls[0].ctx)
	}
	failed := c.attemptBy(ctx, deadline, key.to, &request{
		method: http.MethodPost, path: key.form.path, body: key.form.body(calls), changes: key.form.changes, token: &key.token,
		decode: func(r *reply) error {
			results, err := splitResults(r.body, len(calls))
			for i, text := range results {
				calls[i].answer = answer{text: text, resent: r.resent}
			}
			return err
		},
	})
	if failed == nil {
		return
	}
	if lacksForm(failed) {
		key.to.lacks(key.form)
	}
	// A permanent refusal may be about the size of the request, or about one of its parts.
	alone := failed.definite && failed.refusal != nil && !isTemporary(failed.refusal.Code)
	for _, w := range calls {
		w.answer = answer{failed: failed, alone: alone}
	}
}

// lacksForm reports whether the request came to an older node, or to a proxy that does not pass it.
func lacksForm(f *failure) bool {
	if f.refusal != nil {
		return f.refusal.Code == counter.RouteNotFound || f.refusal.Code == counter.MethodNotAllowed
	}
	return 400 <= f.status && f.status < 500 && f.status != http.StatusRequestTimeout && f.status != http.StatusTooManyRequests
}

// takes reports whether requests of the form are worth sending to the endpoint.
func (e *endpoint) takes(form *sharedForm) bool {
	until, lacks := e.lacking.Load(form)
	return !lacks || time.Now().After(until.(time.Time))
}

func (e *endpoint) lacks(form *sharedForm) { e.lacking.Store(form, time.Now().Add(unsharedTime)) }

// body returns the body of a request for the calls.
func (f *sharedForm) body(calls []*waiter) []byte {
	size := len(`{"":[]}`) + len(f.field)
	for _, w := range calls {
		size += len(`"idempotencyKey":"",,`) + len(w.key) + len(w.part)
	}
	out := append(opjson.AppendString(append(make([]byte, 0, size), '{'), f.field), ":["...)
	for _, w := range calls {
		out = opjson.AppendStringField(append(opjson.Comma(out), '{'), "idempotencyKey", w.key)
		out = append(opjson.Comma(out), w.part[1:]...)
	}
	return append(out, "]}"...)
}

// splitResults returns the elements of "results" in a reply. It does not decode them.
func splitResults(body []byte, count int) ([][]byte, error) {
	results := make([][]byte, 0, count)
	d := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true))
	if d.PeekKind() != '{' {
		return nil, errors.New("it is not a JSON object")
	}
	_, err := d.ReadToken()
	for err == nil && d.PeekKind() == '"' {
		var name jsontext.Value
		name, err = d.ReadValue()
		if err != nil {
			break
		}
		if string(name) != `"results"` || d.PeekKind() != '[' {
			err = d.SkipValue()
			continue
		}
		for _, err = d.ReadToken(); err == nil && d.PeekKind() != ']'; {
			var text jsontext.Value
			text, err = d.ReadValue()
			end := int(d.InputOffset())
			results = append(results, body[end-len(text):end])
		}
		if err == nil {
			_, err = d.ReadToken()
		}
	}
	switch {
	case err != nil:
		return nil, err
	case len(results) != count:
		return nil, fmt.Errorf("%d results for %d calls", len(results), count)
	case string(bytes.TrimSpace(body[d.InputOffset():])) != "}":
		return nil, errors.New("it is not one JSON object")
	}
	return results, nil
}

// judge returns the result of the attempt for r, or that r must be sent alone now.
func (a *answer) judge(to *endpoint, r *request) (_ *failure, alone bool) {
	if a.failed != nil {
		own := *a.failed
		if own.refusal != nil { // callers may change their errors
			own.refusal = new(*own.refusal)
			own.err = own.refusal
		}
		return &own, a.alone
	}
	refusal, definite, err := a.decode(r)
	switch {
	case err != nil:
		return &failure{err: fmt.Errorf("%s: the reply cannot be understood: %w", to.url, err), definite: !r.changes}, false
	case refusal == nil:
		return nil, false
	}
	definite = definite && !a.resent || !r.changes
	// A bulk refuses a change that would have to wait for its group. Alone, it can wait.
	return &failure{err: refusal, refusal: refusal, definite: definite}, definite && refusal.Code == counter.Overloaded
}

// decode passes a successful result to r, or returns the refusal in it.
func (a *answer) decode(r *request) (_ *counter.Error, definite bool, _ error) {
	if !bytes.Contains(a.text, []byte(`"error"`)) && !bytes.Contains(a.text, []byte(`"replayed"`)) {
		return nil, false, r.decode(&reply{body: a.text})
	}
	var head struct {
		Error      jsontext.Value `json:"error"`
		Replayed   bool           `json:"replayed"`
		RetryAfter uint32         `json:"retryAfter"`
	}
	if err := json.Unmarshal(a.text, &head); err != nil {
		return nil, false, err
	}
	if head.Error == nil {
		return nil, false, r.decode(&reply{body: a.text, replayed: head.Replayed})
	}
	refusal, definite, err := decodeProblem(nil, head.Error)
	if err == nil {
		refusal.Replayed, refusal.RetryAfter = head.Replayed, min(time.Duration(head.RetryAfter)*time.Second, retryAfterMax)
	}
	return refusal, definite, err
}

// readPart returns the part of a query that reads counters of a group.
func readPart(group string, keys []string) []byte {
	out := opjson.AppendString(append(make([]byte, 0, 32+len(group)), `{"group":`...), group)
	if len(keys) > 0 {
		out = opjson.AppendStrings(append(out, `,"keys":`...), keys)
	}
	return append(out, '}')
}
