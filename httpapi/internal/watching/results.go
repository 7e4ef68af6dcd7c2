package watching

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/internal/access/service"
	"tally/internal/encoding/opjson"
	"tally/internal/events/live"
)

// results encodes the values of a live query. It copies them from where all viewers share them.
//
// Its messages have no position, because a client that reconnects needs only the current values. The
// first message of a whole query has all results, and the others those that have changed:
//
//	{"revision":812,"results":[{...},{...}]}
//	{"changed":{"1":{...}}}
//
// For one read, each message is the reply to that read. Progress messages have the data {}.
type results struct {
	query *service.Live
	form  Form
}

// versionOf returns a hash of the values. That of one part is the version of its value.
func versionOf(values []*live.Value) string {
	const prime = 1099511628211
	var version uint64
	for _, v := range values {
		version = version*prime + v.Version
	}
	return fmt.Sprintf("%016x", version)
}

func appendValue(out []byte, v *live.Value) []byte {
	if v.Err != nil {
		return encode.AppendPartError(out, v.Err)
	}
	return append(out, v.Data...)
}

// appendAll appends all values as one object, and their version unless it is "".
func (m results) appendAll(out []byte, values []*live.Value, version string) []byte {
	if m.form != WholeQuery {
		out = append(out, values[0].Data[:len(values[0].Data)-1]...)
	} else {
		newest := slices.MaxFunc(values, func(a, b *live.Value) int { return cmp.Compare(a.Revision, b.Revision) })
		out = append(opjson.AppendRevision(out, max(newest.Revision, m.query.Revision)), `,"results":[`...)
		for _, v := range values {
			out = append(appendValue(out, v), ',')
		}
		out[len(out)-1] = ']'
	}
	return append(opjson.AppendStringField(out, "version", version), '}')
}

// appendValues appends a message with the values at the indexes, or the first one if that is nil.
func (m results) appendValues(out []byte, f framing, changed []int) []byte {
	values, start := m.query.Values, len(out)
	var h head
	if m.form == OneRanking {
		h.event = "ranking"
	}
	switch out = f.begin(out, h); {
	case m.form != WholeQuery:
		out = m.appendAll(out, values, versionOf(values))
	case changed == nil:
		out = m.appendAll(out, values, "")
	default:
		out = append(out, `{"changed":{`...)
		for _, i := range changed {
			out = append(strconv.AppendInt(append(out, '"'), int64(i), 10), `":`...)
			out = append(appendValue(out, values[i]), ',')
		}
		out = append(out[:len(out)-1], "}}"...)
	}
	return f.end(out, start)
}

// appendEmptyProgress appends a progress message without a position.
func appendEmptyProgress(out []byte, f framing) []byte {
	return f.end(append(f.begin(out, head{event: progressEvent}), "{}"...), len(out))
}

// awaitedResults is the source of a live query for a carrier that has a goroutine.
type awaitedResults struct {
	results
	sleeper
	woken   chan struct{}
	started bool
	ended   bool // by the node, with an error or with the reply to a long poll; otherwise the client has left

	all     bool  // the client needs all values
	changed []int // or else those at these indexes
}

func newAwaitedResults(ctx context.Context, r results) *awaitedResults {
	return &awaitedResults{results: r, gone: ctx.Done(), woken: make(chan struct{}, 1)}
}

// replyCost is about the CPU time of a reply that a goroutine of its own writes, with the next
// request of a long poll.
const replyCost = 50 * time.Microsecond

// Wake implements live.Sink.
func (w *awaitedResults) Wake() time.Duration {
	select {
	case w.woken <- struct{}{}:
		return replyCost
	default:
		return 0
	}
}

// Tick implements live.Sink. The goroutine has its own timer.
func (w *awaitedResults) Tick() {}

// awaitValues waits until a resumed long poll has all values.
func (w *awaitedResults) awaitValues() *counter.Error {
	for slices.Contains(w.query.Values, nil) {
		if !w.wait(progressDue(w.caller(), progressInterval)) {
			return disconnected()
		}
		if err := w.fetch(false); err != nil {
			return err
		}
	}
	w.changed = nil
	return nil
}

func (w *awaitedResults) caller() *service.Caller { return w.query.Caller() }

// refusal returns nil, because the first wake comes at once, and fetch then finds any error.
func (w *awaitedResults) refusal() *counter.Error { return nil }

func (w *awaitedResults) wait(until time.Time) bool {
	if !w.started {
		w.started = true
		w.query.Start(w, nil)
	}
	_, connected := w.sleep(w.woken, until)
	return connected
}

func (w *awaitedResults) fetch(bool) (err *counter.Error) {
	w.query.Authenticate()
	first := w.query.Values[0]
	if w.changed, err = w.query.Poll(w.changed[:0]); err != nil {
		// A long poll replies with the unchanged values. The client's next request gets the error.
		w.query.Values[0], w.changed, w.ended = first, nil, true
	}
	return err
}

func (w *awaitedResults) hasNews() bool { return w.all || len(w.changed) > 0 }

func (w *awaitedResults) appendReply(out []byte) []byte {
	w.ended = true
	return w.appendAll(out, w.query.Values, versionOf(w.query.Values))
}

func (w *awaitedResults) appendMessage(out []byte, f framing) []byte {
	switch {
	case w.all:
		out = w.appendValues(out, f, nil)
	case len(w.changed) > 0:
		out = w.appendValues(out, f, w.changed)
	default:
		out = appendEmptyProgress(out, f)
	}
	w.all, w.changed = false, w.changed[:0]
	return out
}

func (w *awaitedResults) hasUnsentProgress() bool { return false }

func (w *awaitedResults) close() {
	w.stopTimer()
	if w.ended {
		w.query.Close(live.Interrupted)
	} else {
		w.query.Close(live.Left)
	}
}
