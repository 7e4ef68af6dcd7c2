package history

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A link is the network to the other member.
type link struct {
	roundTrip     time.Duration
	bitsPerSecond int
}

// carry waits until a reply has arrived, or ctx has ended.
func (l *link) carry(ctx context.Context, reply []byte) error {
	sending := time.Duration(8*len(reply)) * time.Second / time.Duration(l.bitsPerSecond)
	select {
	case <-time.After(l.roundTrip + sending):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestCopyOverADistantLink(t *testing.T) {
	const events = 100_000 // nearly a full file
	for name, test := range map[string]struct {
		link         link
		perSecondMin float64
	}{
		"100 Mbit": {link{70 * time.Millisecond, 100e6}, 100_000},
		"1 Mbit":   {link{70 * time.Millisecond, 1e6}, 5000},
		"256 kbit": {link{70 * time.Millisecond, 256e3}, 1500},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source := start(t, Config{}, nil)
				source.link = &test.link
				source.apply(events)
				source.Sync(t.Context())
				n := start(t, Config{}, source)
				n.restore(events)
				time.Sleep(fetchInterval)

				began := time.Now()
				for n.Copying() {
					if time.Since(began).Seconds() > events/test.perSecondMin {
						t.Fatalf("%d events are not copied after %v", events, time.Since(began))
					}
					time.Sleep(10 * time.Millisecond)
				}
				t.Logf("%.0f events per second", events/time.Since(began).Seconds())
				want, _ := onlyFile(t, source.config.Files)
				if got, _ := onlyFile(t, n.config.Files); got != want {
					t.Errorf("the copy is %s, want %s", got, want)
				}
			})
		})
	}
}
