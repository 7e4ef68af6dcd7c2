package watch

import (
	"context"
	"runtime"
	"testing"

	"tally/internal/overload/admission"
)

// TestCloseWhileTheWakerIsBusy: a watcher that was signalled shortly before Close must
// be signalled again.
func TestCloseWhileTheWakerIsBusy(t *testing.T) {
	h := Open(Config{})
	watchers := make(map[string]*Watcher)
	for _, group := range []string{"a", "b"} {
		c, err := h.Watch(context.Background(), admission.Services, Now, Selection{Group: group})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		<-c.Ready()
		watchers[group] = c
	}
	var order []*chain // in which the waker signals them
	h.chains.Range(func(_, c any) bool {
		order = append(order, c.(*chain))
		return true
	})
	first, last := watchers[order[0].group], order[1]
	last.mu.Lock() // blocks the waker
	h.waker.wakeAll()
	<-first.Ready()

	closed := make(chan struct{})
	go func() {
		defer close(closed)
		h.Close()
	}()
	for len(h.waker.work) == 0 {
		runtime.Gosched()
	}
	last.mu.Unlock()
	<-closed
	if len(first.Ready()) == 0 {
		t.Error("it waits for ever")
	}
}
