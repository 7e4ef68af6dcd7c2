package reads

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/cluster/internal/limits"
	"tally/cluster/internal/raftnode"
	"tally/counter"
)

func newReadBatcher(t *testing.T, request func(context.Context, []string) (uint64, []limits.Verdict, error)) *readBatcher {
	tasks := raftnode.New("n1", nil).Tasks
	t.Cleanup(func() {
		tasks.Cancel()
		tasks.Close()
	})
	return &readBatcher{request: request, tasks: tasks, timeout: time.Second}
}

// A read that arrives while a request is in flight must not use its answer, which may be
// older than the read.
func TestReadJoinsOnlyALaterRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests uint64 // used by one request at a time
		batcher := newReadBatcher(t, func(context.Context, []string) (uint64, []limits.Verdict, error) {
			requests++
			number := requests
			time.Sleep(requestSpacing / 2)
			return number, nil, nil
		})

		var reads sync.WaitGroup
		join := func(want uint64) {
			reads.Go(func() {
				if got, _, err := batcher.join(t.Context(), counter.Caller{}); err != nil || got != want {
					t.Errorf("answer of request %d, %v; want %d", got, err, want)
				}
			})
		}
		join(1)
		synctest.Wait()
		for range 100 { // all of them share the second request
			join(2)
		}
		reads.Wait()
		if requests != 2 {
			t.Errorf("%d requests for 101 reads, want 2", requests)
		}
		join(3)
		reads.Wait()
	})
}

func TestAllReadsOfABatchGetItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := errors.New("no majority")
		batcher := newReadBatcher(t, func(context.Context, []string) (uint64, []limits.Verdict, error) { return 0, nil, failure })
		if _, _, err := batcher.join(t.Context(), counter.Caller{}); !errors.Is(err, failure) {
			t.Errorf("error %v", err)
		}
	})
}

func TestReadEndsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		batcher := newReadBatcher(t, func(ctx context.Context, _ []string) (uint64, []limits.Verdict, error) {
			<-ctx.Done()
			return 0, nil, ctx.Err()
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		start := time.Now()
		if _, _, err := batcher.join(ctx, counter.Caller{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v", err)
		}
		if waited := time.Since(start); waited != time.Millisecond {
			t.Errorf("waited %v", waited)
		}
	})
}
