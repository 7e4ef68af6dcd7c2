// Package process provides signal handling, exiting, the limits of cgroups, the timer slack, and the
// build version for all commands.
package process

import (
	"context"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"
)

// repeatedSignal is how long further signals are ignored after the first. timeout(1) sends two: one
// to the process and one to its process group.
const repeatedSignal = time.Second

// UntilSignal returns a context that is cancelled by SIGINT or SIGTERM, with the signal as its
// cause. Another signal, a second or more later, ends the process at once.
//
// An ignored SIGINT stays ignored: that is how background jobs continue after Ctrl-C.
func UntilSignal() context.Context {
	signals := []os.Signal{syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGINT) {
		signals = append(signals, syscall.SIGINT)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	context.AfterFunc(ctx, func() { time.AfterFunc(repeatedSignal, stop) })
	return ctx
}

// release is the version of a released build. scripts/release.sh sets it through the linker.
var release string

// Version returns the version of a release, or what the Go tool has recorded: a tag, or the time
// and hash of the commit.
func Version() string {
	if release != "" {
		return release
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	if info.Main.Replace != nil { // installed from a git URL
		return info.Main.Replace.Version
	}
	return info.Main.Version
}
