//go:build linux

package main

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"

	"tally/internal/testkit/s3test"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

// archives reports whether the nodes keep an archive.
func (s settings) archives() bool { return s.Archive && len(s.Shipped) == 0 && s.Exec == "" }

// tormentBucket makes the bucket fail and stall until stop is called.
func tormentBucket(ctx context.Context, s settings, archive *proc.Archive) (stop func()) {
	if archive == nil || archive.IsDirectory() || len(s.Nemeses) == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var tormenting sync.WaitGroup
	tormenting.Go(func() { archive.Torment(ctx, s.Seed) })
	return func() {
		cancel()
		tormenting.Wait()
		fmt.Printf("the bucket has stalled %d requests, refused %d, and lost %d replies\n",
			archive.Requests(s3test.Stall), archive.Requests(s3test.Refuse), archive.Requests(s3test.LoseReply))
	}
}

// sampleArchive restores random revisions for the checker. The nodes must have stopped.
func sampleArchive(ctx context.Context, s settings, archive *proc.Archive, folder string) error {
	if archive == nil {
		return nil
	}
	return within(ctx, finalLimit, func(ctx context.Context) error {
		return archive.WriteRestores(ctx, filepath.Join(folder, history.RestoresFile), s.Seed)
	})
}
