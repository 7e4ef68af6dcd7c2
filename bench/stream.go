package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/rig"
	"tally/internal/load"
)

// streams are event streams whose events contain the time at which the change was sent.
type streams struct {
	close    context.CancelFunc
	received atomic.Int64 // events of all streams
	delays   *load.Latencies
}

const (
	openingMax = 64 // streams that are opened at the same time
	// timeDigits is the length of a Unix time in nanoseconds, until the year 2286.
	timeDigits = 19
	// lineBytesMax is large enough for a line with a full batch of events, which can exceed 64 KiB.
	lineBytesMax  = 1 << 20
	awaitInterval = time.Millisecond
	awaitTimeout  = 15 * time.Second
)

// openStreams returns when all streams are open. They receive every later change.
func openStreams(ctx context.Context, count int, url func(stream int) string) (*streams, error) {
	ctx, cancel := context.WithCancel(ctx)
	s := &streams{close: cancel, delays: load.NewLatencies()}
	client := &http.Client{Transport: &http.Transport{}}
	var opening errgroup.Group
	opening.SetLimit(openingMax)
	for i := range count {
		opening.Go(func() error {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, url(i), nil)
			if err != nil {
				return err
			}
			request.Header.Set("Accept", "text/event-stream")
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			if response.StatusCode != http.StatusOK {
				_ = response.Body.Close()
				return fmt.Errorf("status %d", response.StatusCode)
			}
			go s.read(response.Body)
			return nil
		})
	}
	if err := opening.Wait(); err != nil {
		cancel()
		return nil, err
	}
	return s, nil
}

// read records the delay of each event until the stream is closed. If a node ends the stream early,
// await reports the missing events.
func (s *streams) read(body io.ReadCloser) {
	defer body.Close()
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, lineBytesMax)
	for lines.Scan() {
		now := time.Now()
		_, event, found := bytes.Cut(lines.Bytes(), []byte(`"value":`))
		for ; found; _, event, found = bytes.Cut(event, []byte(`"value":`)) {
			sent, err := strconv.ParseInt(string(event[:min(timeDigits, len(event))]), 10, 64)
			if err != nil {
				return // not a change of makeChanges
			}
			s.delays.Record(now.Sub(time.Unix(0, sent)))
			s.received.Add(1)
		}
	}
}

// await waits until the streams have received at least this number of events.
func (s *streams) await(ctx context.Context, events int) error {
	for deadline := time.Now().Add(awaitTimeout); s.received.Load() < int64(events); {
		if time.Now().After(deadline) {
			return fmt.Errorf("the streams have received %d events instead of %d", s.received.Load(), events)
		}
		if err := rig.Sleep(ctx, awaitInterval); err != nil {
			return err
		}
	}
	return nil
}
