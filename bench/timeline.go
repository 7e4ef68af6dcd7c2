package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"tally/bench/internal/proc"
	"tally/bench/internal/turns"
	"tally/client"
	"tally/counter"
	"tally/internal/launch/load"
)

// scanInterval is the time between two timelines while writes are measured.
const scanInterval = 5 * time.Second

// timelines is a run of the benchmark "timeline".
type timelines struct {
	*bench
	mebibytes int
	rate      float64

	cluster *target
	client  *client.Client     // of the leader alone, so that scans compete with it for CPU time
	changes [liveStreams]int64 // how many each stream has in the history
}

func (b *bench) timelineCommand() *cobra.Command {
	t := &timelines{bench: b}
	c := b.command("timeline", "How much do timelines of a full history delay writes, and how long do 200 at once take?", t.measure)
	c.Flags().IntVar(&t.mebibytes, "history-mib", 512, "`size` of the history in MiB")
	c.Flags().Float64Var(&t.rate, "rate", 1000, "`number` of writes per second")
	return c
}

func (t *timelines) measure(ctx context.Context) (err error) {
	if t.mebibytes < 1 || t.rate <= 0 {
		return errors.New("--history-mib and --rate must be more than 0")
	}
	// The writes of the benchmark must not push out the start of the history.
	if t.cluster, err = t.tally(ctx, "tally", t.program, "--history-bytes-max", fmt.Sprint(t.mebibytes+32, "MiB")); err != nil {
		return err
	}
	if t.changes, err = fillHistory(ctx, t.cluster, int64(t.mebibytes)<<20); err != nil {
		return err
	}
	leader, err := t.cluster.leader(ctx)
	if err != nil {
		return err
	}
	if t.client, err = client.New([]string{t.cluster.Nodes[leader].URL()}, client.WithoutDiscovery()); err != nil {
		return err
	}
	defer func() { _ = t.client.Close() }()

	pid := t.cluster.Nodes[leader].Process.PID
	began, used := time.Now(), proc.CPUTime(pid)
	if err := t.report(ctx, 0); err != nil {
		return err
	}
	fmt.Printf("one timeline of the whole history, without writes: %.1f s, with %.1f s of CPU time\n", time.Since(began).Seconds(), (proc.CPUTime(pid) - used).Seconds())
	err = t.compare(ctx, fmt.Sprintf("%.0f writes per second; see the p99 ratio", t.rate), []turns.Contender{
		{Name: "alone", Turn: t.writes},
		{Name: fmt.Sprint("a timeline every ", scanInterval), Turn: t.writesDuringScans},
	})
	if err != nil {
		return err
	}
	return t.allReports(ctx)
}

// writes measures the writes for one turn.
func (t *timelines) writes(ctx context.Context) (load.Report, error) {
	return t.turn(ctx, work{request: "increase", connections: 64, rate: t.rate}, t.cluster)
}

// report reads the timeline of a stream from the whole history, and checks it. It has as many points as
// a stream of a few hours has minutes.
func (t *timelines) report(ctx context.Context, number int) error {
	got, err := t.client.Timeline(ctx, streamID(number), counter.TimelineQuery{Last: 24 * time.Hour, Step: 10 * time.Minute})
	if err == nil && got.ChangeCount != t.changes[number] {
		err = fmt.Errorf("the timeline of %s has %d changes instead of %d", got.Group, got.ChangeCount, t.changes[number])
	}
	return err
}

// writesDuringScans is like writes, but starts a timeline at once, and another after each interval.
func (t *timelines) writesDuringScans(ctx context.Context) (load.Report, error) {
	scanning, stop := context.WithCancel(ctx)
	var scans errgroup.Group
	scans.Go(func() error {
		for number, ticks := 0, time.Tick(scanInterval); scanning.Err() == nil; number++ {
			scans.Go(func() error {
				if err := t.report(scanning, number%liveStreams); scanning.Err() == nil {
					return err
				}
				return nil
			})
			select {
			case <-ticks:
			case <-scanning.Done():
			}
		}
		return nil
	})
	report, err := t.writes(ctx)
	stop()
	return report, errors.Join(err, scans.Wait())
}

// allReports asks for the timelines of all streams at once, while the writes continue.
func (t *timelines) allReports(ctx context.Context) error {
	writing, stop := context.WithCancel(ctx)
	var writer sync.WaitGroup
	var p99 time.Duration
	writer.Go(func() {
		for writing.Err() == nil {
			if report, err := t.writes(writing); err == nil {
				p99 = max(p99, report.Latency.P99)
			}
		}
	})
	began := time.Now()
	var reports errgroup.Group
	for number := range liveStreams {
		reports.Go(func() error { return t.report(ctx, number) })
	}
	err := reports.Wait()
	took := time.Since(began)
	stop()
	writer.Wait()
	if err != nil {
		return err
	}
	fmt.Printf("\n%d timelines of the whole history at once, during these writes: all answered after %.1f s\n", liveStreams, took.Seconds())
	if p99 > 0 {
		fmt.Printf("the worst p99 of the writes in a turn meanwhile: %.2f ms\n", turns.Milliseconds(p99))
	}
	return nil
}
