package deadline

import (
	"math"
	"testing"
	"time"
)

func TestDeadlinesGrowWithTheHeartbeatTimeout(t *testing.T) {
	for heartbeat, want := range map[time.Duration]time.Duration{
		0:                       time.Second,
		350 * time.Millisecond:  time.Second,
		1500 * time.Millisecond: 1500 * time.Millisecond,
		3 * time.Second:         3 * time.Second,
	} {
		if got := For(heartbeat).Dial(); got != want {
			t.Errorf("with a heartbeat timeout of %v, a dial has %v, want %v", heartbeat, got, want)
		}
	}
}

func TestHugeHeartbeatTimeout(t *testing.T) {
	huge := For(math.MaxInt64)
	if got := huge.Receive(); got < time.Hour {
		t.Errorf("a deadline has overflowed to %v", got)
	}
	if got := huge.Status(); got >= time.Second {
		t.Errorf("clients wait %v for the status", got)
	}
}
