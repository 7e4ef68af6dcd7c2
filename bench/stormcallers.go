package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
)

const stormCallersCommand = "storm-callers"

// stormService is the Go service of the benchmark "storm". It needs a process of its own, for the
// limit of open files. It prints a line when it is warm, and a stormReport after its input has ended.
func stormService() *cobra.Command {
	return &cobra.Command{Use: stormCallersCommand + " GROUP URL...", Hidden: true, Args: cobra.MinimumNArgs(2), RunE: func(command *cobra.Command, args []string) error {
		c, err := client.New(args[1:])
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		return json.NewEncoder(os.Stdout).Encode(callUntilInputEnds(command.Context(), c.Counter(args[0], "n")))
	}}
}

func callUntilInputEnds(ctx context.Context, n *client.Counter) (report stormReport) {
	var mu sync.Mutex // guards the report's figures of calls
	var ended atomic.Bool
	var callers sync.WaitGroup
	for range stormCallers {
		callers.Go(func() {
			for !ended.Load() {
				began := time.Now()
				_, err := n.Add(ctx, 1)
				mu.Lock()
				report.SlowestMs = max(report.SlowestMs, time.Since(began).Milliseconds())
				if err == nil {
					report.Done++
				} else {
					report.Failed++
				}
				if report.Done+report.Failed == 3*stormCallers {
					report.SlowestMs = 0 // the start of the process does not count
					fmt.Println("warm")
				}
				mu.Unlock()
			}
		})
	}
	callers.Go(func() {
		for ; !ended.Load(); time.Sleep(50 * time.Millisecond) {
			report.Files = max(report.Files, countOpenFiles())
		}
	})
	_, _ = io.Copy(io.Discard, os.Stdin)
	ended.Store(true)
	callers.Wait()
	return report
}

func countOpenFiles() int {
	files, err := os.ReadDir("/dev/fd")
	if errors.Is(err, syscall.EMFILE) {
		return stormFilesMax
	}
	return len(files)
}
