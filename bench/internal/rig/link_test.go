package rig

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/launch/load"
)

// TestDelaysDoNotAddUp: each byte takes half a round trip, however many are underway.
func TestDelaysDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := link{roundTrip: 70 * time.Millisecond, delays: load.NewLatencies()}
		sender, from := net.Pipe()
		to, receiver := net.Pipe()
		go l.forward(to, from)
		begin := time.Now()
		want := strings.Repeat("abc", 1000)
		for text := range strings.SplitSeq(want, "") {
			if _, err := io.WriteString(sender, text); err != nil {
				t.Fatal(err)
			}
		}
		sender.Close()
		got, err := io.ReadAll(receiver)
		if took := time.Since(begin); string(got) != want || err != nil || took != l.roundTrip/2 {
			t.Errorf("%d bytes after %v, %v; want %d after 35ms", len(got), took, err, len(want))
		}
	})
}
