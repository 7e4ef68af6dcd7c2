package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"tally/bench/internal/rig"
	"tally/internal/launch/load"
)

// timeDigits is the length of a Unix time in nanoseconds, until the year 2286.
const timeDigits = 19

// watchers receive events that contain the time at which the change was sent.
type watchers struct {
	*streams
	received atomic.Int64 // events of all streams
	delays   *load.Latencies
}

// openWatchers returns when all streams are open. They receive every later change. If the node ends a
// stream early, await reports the missing events.
func openWatchers(ctx context.Context, addr string, count int, path func(stream int) string) (w *watchers, err error) {
	open := overHTTP1(toFirst([]string{addr}, false), func(stream int) []byte { return streamRequest(http.MethodGet, path(stream), "") })
	openOnce := func(ctx context.Context, stream, attempt int) (io.ReadCloser, error) {
		if attempt > 0 {
			return nil, errors.New("a second stream could repeat events")
		}
		return open(ctx, stream, attempt)
	}
	w = &watchers{delays: load.NewLatencies()}
	w.streams, err = openStreams(ctx, count, openOnce, w.recordDelays)
	return w, err
}

func (w *watchers) recordDelays(_ int, message []byte, _ bool) {
	now := time.Now()
	_, event, found := bytes.Cut(message, []byte(`"value":`))
	for ; found; _, event, found = bytes.Cut(event, []byte(`"value":`)) {
		sent, err := strconv.ParseInt(string(event[:min(timeDigits, len(event))]), 10, 64)
		if err != nil {
			return // not a change of makeChanges
		}
		w.delays.Record(now.Sub(time.Unix(0, sent)))
		w.received.Add(1)
	}
}

// await waits until the streams have received at least this number of events.
func (w *watchers) await(ctx context.Context, events int) error {
	for deadline := time.Now().Add(awaitTimeout); w.received.Load() < int64(events); {
		if time.Now().After(deadline) {
			return fmt.Errorf("the streams have received %d events instead of %d", w.received.Load(), events)
		}
		if err := rig.Sleep(ctx, awaitInterval); err != nil {
			return err
		}
	}
	return nil
}
