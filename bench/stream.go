package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/rig"
)

const (
	// lineBytesMax is large enough for a line with a full batch of events, which can exceed 64 KiB.
	lineBytesMax  = 1 << 20
	awaitInterval = time.Millisecond
	awaitTimeout  = 15 * time.Second
)

// arrivingMax is how many viewers connect at the same time. In a busy proxy, each step of a handshake
// waits for the messages to all others. With few at a time, an audience would need minutes to enter.
const arrivingMax = 512

// A receiver gets each message that has values. first is true once for each stream.
type receiver func(viewer int, message []byte, first bool)

// streams reads the subscriptions of many viewers, over any transport.
type streams struct {
	receive    receiver
	bytes      atomic.Int64 // after the first message of each stream
	reconnects atomic.Int64 // attempts
	leave      context.CancelFunc
	reading    sync.WaitGroup
}

// openStreams returns when all streams are open.
func openStreams(ctx context.Context, viewers int, open door, receive receiver) (*streams, error) {
	s := &streams{receive: receive}
	ctx, s.leave = context.WithCancel(ctx)
	var opening errgroup.Group
	opening.SetLimit(arrivingMax)
	for viewer := range viewers {
		opening.Go(func() error {
			stream, err := open(ctx, viewer, 0)
			if err != nil { // in the rush, a handshake can miss the node's time limit
				stream, err = open(ctx, viewer, 0)
			}
			if err == nil {
				s.reading.Go(func() { s.view(ctx, viewer, stream, open) })
			}
			return err
		})
	}
	if err := opening.Wait(); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *streams) close() {
	s.leave()
	s.reading.Wait()
}

// view reads streams until ctx ends. It reconnects after as long as a node tells browsers to wait.
func (s *streams) view(ctx context.Context, viewer int, stream io.ReadCloser, open door) {
	for attempt := 1; ; attempt++ {
		if stream != nil {
			s.read(viewer, stream)
		}
		if rig.Sleep(ctx, time.Second+rand.N(2*time.Second)) != nil {
			return
		}
		s.reconnects.Add(1)
		stream, _ = open(ctx, viewer, attempt) // nil after an error
	}
}

// read passes on the messages of a stream, until it ends.
func (s *streams) read(viewer int, stream io.ReadCloser) {
	defer stream.Close()
	lines := bufio.NewScanner(stream)
	lines.Buffer(make([]byte, 1024), lineBytesMax)
	for first := true; lines.Scan(); {
		line := lines.Bytes()
		if !first {
			s.bytes.Add(int64(len(line) + 1))
		}
		if hasValues(line) {
			s.receive(viewer, line, first)
			first = false
		}
	}
}

// hasValues reports whether a line is a message of a stream, a socket or a long poll.
func hasValues(line []byte) bool {
	return bytes.HasPrefix(line, []byte(`data: {"`)) || bytes.HasPrefix(line, []byte(socketData)) || bytes.HasPrefix(line, []byte(pollData))
}
