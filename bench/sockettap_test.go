package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws/wsutil"

	"tally/bench/internal/offer"
)

func TestOutcomesOfSocketTaps(t *testing.T) {
	for response, want := range map[string]offer.Outcome{
		`1,"status":200,"headers":{},"body":{}}`:                 offer.Done,
		`1,"status":429,"headers":{},"body":{"definite":true}}`:  offer.Refused,
		`1,"status":504,"headers":{},"body":{"definite":false}}`: offer.Unknown,
		`11,"status":200,"headers":{},"body":{}}`:                offer.Unknown, // of another tap
	} {
		synctest.Test(t, func(t *testing.T) {
			viewer, node := net.Pipe()
			s := &socket{conn: viewer, tcp: viewer, frames: bufio.NewReader(viewer)}
			s.life, s.end = context.WithCancel(t.Context())
			go func() { _, _ = io.Copy(io.Discard, s) }()
			go func() {
				if _, err := wsutil.ReadClientText(node); err == nil {
					_ = wsutil.WriteServerText(node, []byte(socketResponse+response))
				}
			}()
			if got, err := s.tap("/", "{}", time.Second); got != want {
				t.Errorf("%s: got %v, %v, want %v", response, got, err, want)
			}
			_ = s.Close()
			if got, _ := s.tap("/", "{}", time.Second); got != offer.Refused {
				t.Errorf("on a closed socket: got %v, want a refusal", got)
			}
		})
	}
}
