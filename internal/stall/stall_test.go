package stall

import (
	"context"
	"errors"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/testkit/need"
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

func TestPausedProcessIsNoHang(t *testing.T) {
	need.Slow(t)
	began, resumed := time.Now(), make(chan struct{})
	_, err := CallInSteps(t.Context(), new(Guard), "file", time.Hour, func(_ context.Context, allow func(time.Duration)) (int, error) {
		defer close(resumed)
		allow(time.Second / 2)
		return 0, exec.CommandContext(t.Context(), "sh", "-c", "kill -STOP $PPID; sleep 2; kill -CONT $PPID; sleep 0.1").Run()
	})
	paused := time.Since(began) >= 2*time.Second // on a busy machine, the step can end before the pause
	<-resumed
	if err != nil && (paused || !errors.Is(err, ErrHung)) {
		t.Error(err)
	}
}
