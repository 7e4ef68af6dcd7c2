package main

import (
	"context"
	"runtime"
)

// batcher batches the concurrent changes of a client that does not do so itself. One batch is in
// flight at a time, and the next has all calls that arrived meanwhile.
type batcher chan batchedCall

type batchedCall struct {
	key  string
	done chan error
}

// change waits for the result of the batch that has the key.
func (b batcher) change(ctx context.Context, key string) error {
	call := batchedCall{key, make(chan error, 1)}
	select {
	case b <- call:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-call.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run sends batches until b is closed.
func (b batcher) run(ctx context.Context, send func(ctx context.Context, keys []string) error) {
	for first := range b {
		runtime.Gosched() // lets the callers of the last batch join this one
		calls, keys := []batchedCall{first}, []string{first.key}
		for len(b) > 0 {
			call := <-b
			calls, keys = append(calls, call), append(keys, call.key)
		}
		err := send(ctx, keys)
		for _, call := range calls {
			call.done <- err
		}
	}
}
