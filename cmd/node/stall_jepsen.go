//go:build jepsen

package main

import (
	"os"
	"time"

	"tally/internal/overload/cpushare"
)

// stalledShare returns a share whose only turn is taken while the file at path exists. A real audience
// would have to grow with the speed of the machine. A goroutine polls for the life of the process.
func stalledShare(path string) *cpushare.Share {
	const interval = 50 * time.Millisecond
	awaitFile := func(exists bool) {
		for range time.Tick(interval) {
			if _, err := os.Stat(path); (err == nil) == exists {
				return
			}
		}
	}
	share := cpushare.New(1, func() bool { return true })
	go func() {
		for {
			awaitFile(true)
			turn := share.Begin(nil)
			awaitFile(false)
			turn.End()
		}
	}()
	return share
}
