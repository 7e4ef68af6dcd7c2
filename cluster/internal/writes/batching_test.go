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

func TestBatchesInFlightGrow(t *testing.T) {
	for _, test := range []struct {
		inFlight, size int
		want           bool
	}{
		{0, 1, true}, {0, 0, false}, {2, 1, false}, {8, 8, true},
		{12, 12, false}, {12, 24, true}, {32, 32, false}, {32, 64, true}, {2000, 1023, false}, {2000, 1024, true},
	} {
		if got := largeEnough(test.size, test.inFlight); got != test.want {
			t.Errorf("a batch of %d beside %d proposals in flight is proposed: %t", test.size, test.inFlight, got)
		}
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
		{"nearby", 1, 50, near, 9 * time.Millisecond, true},
		{"distant", pacedBatchesMax - 1, 1, far, 14 * time.Millisecond, true},
		{"stalled", pacedBatchesMax, BatchSizeMax - 1, far, 0, false},
		{"full", pacedBatchesMax, BatchSizeMax, far, 0, true},
		{"too many full ones", batchesInFlightMax, BatchSizeMax, far, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			pace := batchPace{batches: test.inFlight, proposals: 100 * test.inFlight, latency: test.latency}
			pace.lastProposed = time.Now().Add(-elapsed)
			if got, ok := pace.wait(test.size); got != test.want || ok != test.ok {
				t.Errorf("%s: got %v, %t; want %v, %t", test.name, got, ok, test.want, test.ok)
			}
		})
	}
}
