package rig

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"tally/internal/launch/load"
)

// link is a network with a delay.
type link struct {
	roundTrip time.Duration
	delays    *load.Latencies // how long data really took; timers can be late
}

// relay returns an address that leads to target, with half of the round trip in each direction.
// It works until ctx ends.
func (l *link) relay(ctx context.Context, target string) (string, error) {
	if l.roundTrip == 0 {
		return target, nil
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer caller.Close()
				callee, err := net.Dial("tcp", target)
				if err != nil {
					return // the node is down
				}
				var back sync.WaitGroup
				back.Go(func() { l.forward(caller, callee) })
				l.forward(callee, caller)
				back.Wait()
			}()
		}
	}()
	return listener.Addr().String(), nil
}

// chunksMax returns how many reads can be underway in one direction. A read takes more than a
// microsecond, so the queue does not limit the rate, however long the delay is.
func (l *link) chunksMax() int { return max(1024, int(l.roundTrip/2/time.Microsecond)) }

// forward copies from one connection to the other, and then closes both. It continues to read while
// earlier data waits. Otherwise delays would add up for a system that sends without waiting for
// replies.
func (l *link) forward(to io.WriteCloser, from io.ReadCloser) {
	type chunk struct {
		data []byte
		read time.Time
	}
	underway := make(chan chunk, l.chunksMax())
	go func() {
		defer close(underway)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			if n > 0 {
				underway <- chunk{append([]byte(nil), buffer[:n]...), time.Now()}
			}
			if err != nil {
				return
			}
		}
	}()
	for next := range underway {
		time.Sleep(l.roundTrip/2 - time.Since(next.read))
		l.delays.Record(time.Since(next.read))
		if _, err := to.Write(next.data); err != nil {
			_ = from.Close() // ends the loop
		}
	}
	_, _ = to.Close(), from.Close()
}

func (l *link) print(between string) {
	if l.roundTrip == 0 {
		return
	}
	delay := l.delays.Summary()
	fmt.Printf("\nA round trip between %s took %v longer; measured for each direction: p50 %v, p99 %v.\n",
		between, l.roundTrip, delay.P50, delay.P99)
}
