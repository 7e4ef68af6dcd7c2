package stall

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestHungCallsFailAndAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Guard
		release, began := make(chan struct{}), time.Now()
		read := func() (int, error) {
			<-release
			return 7, nil
		}
		for range 2 * abandonedMax {
			if got, err := Call(t.Context(), &g, "file", time.Minute, read); got != 0 || !errors.Is(err, ErrHung) {
				t.Errorf("got %d, %v", got, err)
			}
		}
		if took := time.Since(began); took != abandonedMax*time.Minute {
			t.Errorf("the calls took %v; only %d of them should have begun", took, abandonedMax)
		}
		close(release)
		synctest.Wait()
		if got, err := Call(t.Context(), &g, "file", time.Minute, read); got != 7 || err != nil {
			t.Errorf("after the hang: got %d, %v", got, err)
		}
	})
}

func TestEachStepHasItsOwnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := CallInSteps(t.Context(), new(Guard), "file", time.Second, func(ctx context.Context, allow func(time.Duration)) (int, error) {
			for range 10 {
				allow(2 * time.Minute)
				time.Sleep(time.Minute)
			}
			<-ctx.Done()
			return 0, nil
		})
		if took := time.Since(began); !errors.Is(err, ErrHung) || took != 11*time.Minute {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestCancelledCallGetsTimeToCleanUp(t *testing.T) {
	for needed, want := range map[time.Duration]error{cleanupTime / 2: nil, 2 * cleanupTime: context.Canceled} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			_, err := Call(ctx, new(Guard), "file", time.Hour, func() (int, error) {
				cancel()
				time.Sleep(needed)
				return 0, nil
			})
			if !errors.Is(err, want) {
				t.Errorf("a call that needs %v: got %v, want %v", needed, err, want)
			}
			time.Sleep(needed)
		})
	}
}
