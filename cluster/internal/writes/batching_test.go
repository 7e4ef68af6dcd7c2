package writes

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBatchIsDelayedForReturningClients(t *testing.T) {
	for _, test := range []struct {
		name                     string
		queued, completed, wants int
	}{
		{"no batch was completed", 100, 0, 0},
		{"few clients", 10, 13, 0},
		{"enough clients", 12, 12, 18},
		{"all clients were answered", 0, 64, 48},
		{"more than a delay pays for", 100, 156, 64},
	} {
		t.Run(test.name, func(t *testing.T) {
			var delay batchDelay
			delay.begin(test.queued, completedBatch{test.completed, time.Second})
			if !delay.endsWith(test.wants) || test.wants > 0 && delay.endsWith(test.wants-1) {
				t.Errorf("the delay ends with %d proposals, want %d", delay.sizeMin, test.wants)
			}
			delay.end()
			if !delay.endsWith(0) {
				t.Error("the delay has not ended")
			}
		})
	}
}

func TestBatchDelayExpires(t *testing.T) {
	for latency, want := range map[time.Duration]time.Duration{3 * time.Millisecond: 3 * time.Millisecond, time.Second: delayMax} {
		synctest.Test(t, func(t *testing.T) {
			var delay batchDelay
			for range 2 { // a delay can begin again
				began := time.Now()
				delay.begin(0, completedBatch{64, latency})
				<-delay.expired
				delay.end()
				if took := time.Since(began); took != want {
					t.Errorf("it expired after %v, want %v", took, want)
				}
			}
			if delay.expired != nil {
				t.Error("a delay that has ended can expire")
			}
		})
	}
}

func TestPaceOfBatches(t *testing.T) {
	const near, far, elapsed = time.Millisecond, 120 * time.Millisecond, time.Millisecond
	for _, test := range []struct {
		name           string
		inFlight, size int
		latency, want  time.Duration
		ok             bool
	}{
		{"empty", 0, 0, near, 0, false},
		{"alone", 0, 1, far, 0, true},
		{"nearby", 1, 500, near, 4 * time.Millisecond, true},
		{"distant", pacedBatchesMax - 1, 1, far, 9 * time.Millisecond, true},
		{"stalled", pacedBatchesMax, BatchSizeMax - 1, far, 0, false},
		{"full", pacedBatchesMax, BatchSizeMax, far, 0, true},
		{"too many full ones", batchesInFlightMax, BatchSizeMax, far, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			pace := batchPace{inFlight: test.inFlight, lastProposed: time.Now().Add(-elapsed), latency: test.latency}
			if got, ok := pace.wait(test.size); got != test.want || ok != test.ok {
				t.Errorf("%s: got %v, %t; want %v, %t", test.name, got, ok, test.want, test.ok)
			}
		})
	}
}
