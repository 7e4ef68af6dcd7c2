//go:build linux

package nemesis

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"tally/jepsen-lite/internal/proc"
)

type slowServers struct {
	serveAfter, pingAfter time.Duration
	noVotes               bool
}

func (s slowServers) serve(ctx context.Context) error {
	proc.Sleep(ctx, s.serveAfter)
	return ctx.Err()
}

func (s slowServers) ping(ctx context.Context) error {
	proc.Sleep(ctx, s.pingAfter)
	return ctx.Err()
}

func (s slowServers) lackVotes(context.Context) bool { return s.noVotes }

func TestMajorityMustServe(t *testing.T) {
	for name, test := range map[string]struct {
		nodes          slowServers
		failed, blamed bool
	}{
		"in time":                  {slowServers{serveAfter: serviceLimit - time.Second}, false, false},
		"too late":                 {slowServers{serveAfter: serviceLimit + time.Second}, true, true},
		"late on a busy machine":   {slowServers{serveAfter: 2 * serviceLimit, pingAfter: 2 * promptLimit}, false, false},
		"never on a busy machine":  {slowServers{serveAfter: time.Hour, pingAfter: 2 * promptLimit}, true, false},
		"a minority of the voters": {slowServers{serveAfter: time.Hour, noVotes: true}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := awaitService(t.Context(), test.nodes, serviceLimit)
			if (err != nil) != test.failed || errors.Is(err, ErrPromise) != test.blamed {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
