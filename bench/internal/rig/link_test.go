package rig

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/load"
)

// TestDelaysDoNotAddUp: each byte takes half a round trip, however many are underway.
func TestDelaysDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := link{roundTrip: 2 * time.Millisecond, delays: load.NewLatencies()}
		sender, from := net.Pipe()
		to, receiver := net.Pipe()
		go l.forward(to, from)
		begin := time.Now()
		for _, text := range []string{"a", "b", "c"} {
			if _, err := io.WriteString(sender, text); err != nil {
				t.Fatal(err)
			}
		}
		sender.Close()
		got, err := io.ReadAll(receiver)
		if took := time.Since(begin); string(got) != "abc" || err != nil || took != time.Millisecond {
			t.Errorf("%q after %v, %v; want abc after 1ms", got, took, err)
		}
	})
}
