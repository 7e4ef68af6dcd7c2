package stall

import (
	"context"
	"errors"
	"os/exec"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/testkit/need"
)

func TestHungCallsFailAndAreLimited(t *testing.T) {
	for _, test := range []struct {
		files, begun int
		other        error
	}{
		{1, abandonedPerNameMax, nil},
		{2, 2 * abandonedPerNameMax, nil},
		{2 * abandonedMax, abandonedMax, ErrHung},
	} {
		synctest.Test(t, func(t *testing.T) {
			var g Guard
			release, began := make(chan struct{}), time.Now()
			read := func() (int, error) {
				<-release
				return 7, nil
			}
			for i := range 2 * abandonedMax {
				if got, err := Call(t.Context(), &g, strconv.Itoa(i%test.files), time.Minute, read); got != 0 || !errors.Is(err, ErrHung) {
					t.Errorf("got %d, %v", got, err)
				}
			}
			if begun := int(time.Since(began).Minutes()); begun != test.begun {
				t.Errorf("%d files: %d calls have begun, want %d", test.files, begun, test.begun)
			}
			if _, err := Call(t.Context(), &g, "other", time.Minute, func() (int, error) { return 0, nil }); !errors.Is(err, test.other) {
				t.Errorf("%d files: another file got %v, want %v", test.files, err, test.other)
			}
			close(release)
			synctest.Wait()
			if got, err := Call(t.Context(), &g, "0", time.Minute, read); got != 7 || err != nil || len(g.byName) > 0 {
				t.Errorf("after the hang: got %d, %v, and the counts %v", got, err, g.byName)
			}
		})
	}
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
