//go:build linux

package shipped

import (
	"context"

	"tally/jepsen-lite/history"
)

// library has the public calls of one client, in Go or in JavaScript.
type library interface {
	// increase makes the change, and fills in its outcome.
	increase(ctx context.Context, group string, change *history.ReportedChange)
	// read, watch and live return the counter history.BeatKey of a group.
	read(ctx context.Context, group string) (int64, error)
	watch(ctx context.Context, group string, show func(int64)) error
	live(ctx context.Context, group string, show func(int64)) error
	// consume passes on the pages after a cursor, or the state and then the pages if cursor is "".
	// It returns nil when receive returns false.
	consume(ctx context.Context, prefix, cursor string, receive func(history.ReportedPage) bool) error
	// awaitIdle delays a burst of calls while the client's process is overloaded.
	awaitIdle(ctx context.Context)
	close() error
}
