package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
	"tally/internal/launch"
	"tally/internal/testkit/s3test"
)

// How a leader with the default settings divides its archive, if a change takes 30 bytes there.
const (
	weekLength        = 7*24*time.Hour - time.Hour // nothing expires during the measurement
	logObjectSeconds  = 10
	logObjectChanges  = 32768
	changesForOneBase = 64 << 20 / 30
)

// weekTimeout limits each measurement.
const weekTimeout = 10 * time.Minute

// fullArchive is a stopped node whose series has the names of a whole week. Most files are empty,
// because a leader and a restore read only the newest base and what follows it.
type fullArchive struct {
	tally       string // the program
	node        *launch.Node
	dir, series string
	expired     string // the path of an object that maintenance deletes
	emptyBytes  int64  // the node's peak memory before the week was added
}

// week measures what a full archive costs a new leader and a restore.
func (b *bench) week(ctx context.Context) error {
	tally, err := rig.Build(ctx, "bench-tally", ".", "./cmd/tally")
	if err := errors.Join(err, useBenchKeys()); err != nil {
		return err
	}
	for _, rate := range []int{2000, 20_000} {
		a := &fullArchive{tally: tally, dir: filepath.Join(b.Dir, fmt.Sprint("week-", rate))}
		if err := b.beginWeek(ctx, a, rate); err != nil {
			return err
		}
		if err := a.measure(ctx, "directory", a.dir); err != nil {
			return err
		}
		if err := a.measureBucket(ctx); err != nil {
			return err
		}
	}
	return nil
}

// beginWeek uses a restored cluster, whose high revisions leave room for a past.
func (b *bench) beginWeek(ctx context.Context, a *fullArchive, rate int) error {
	earlier, err := b.fillArchive(ctx, rate/1000) // each size has its own directory
	if err != nil {
		return err
	}
	if a.node, err = b.single(b.program, "--backup-to", a.dir, "--backup-interval", "1s"); err != nil {
		return err
	}
	n := a.node
	if _, err := rig.Execute(ctx, a.tally, "restore", earlier, "--copy", "--node-id", n.ID, "--data-dir", n.DataDir); err != nil {
		return err
	}
	if _, err := startReady(ctx, n); err != nil {
		return err
	}
	if err := awaitBase(ctx, n); err != nil {
		return err
	}
	_, a.emptyBytes = proc.Memory(n.Process.PID)
	if _, err := n.Process.End(syscall.SIGTERM, startTimeout); err != nil {
		return err
	}
	base, revision, err := firstBase(a.dir)
	if err != nil {
		return err
	}
	a.series = filepath.Dir(base)
	return errors.Join(a.addWeek(revision, rate), a.addOldBase(earlier))
}

func firstBase(dir string) (path string, revision int, err error) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*", "base-*")) // the pattern is valid
	if len(paths) == 0 {
		return "", 0, fmt.Errorf("%s has no base", dir)
	}
	_, err = fmt.Sscanf(filepath.Base(paths[0]), "base-%d-", &revision)
	return paths[0], revision, err
}

func (a *fullArchive) path(kind string, first, last int, at time.Time) string {
	return filepath.Join(a.series, fmt.Sprintf("%s-%016d-%016d-%s-%016x.zst", kind, first, last, at.UTC().Format("20060102T150405.000Z"), 0))
}

// addWeek adds the objects before a revision.
func (a *fullArchive) addWeek(end, rate int) error {
	changes := min(rate*logObjectSeconds, logObjectChanges)
	period := time.Duration(changes) * time.Second / time.Duration(rate)
	logs, logsPerBase := int(weekLength/period), changesForOneBase/changes
	last, at := end-1, time.Now().Add(-time.Minute)
	for i := 1; i <= logs; i++ {
		err := os.WriteFile(a.path("log", last-changes+1, last, at), nil, 0o600)
		if i%logsPerBase == 0 && err == nil {
			err = os.WriteFile(a.path("base", last, last, at), nil, 0o600)
		}
		if err != nil {
			return err
		}
		last, at = last-changes, at.Add(-period)
	}
	fmt.Printf("\na week at %d changes per second: %d log objects, %d bases\n", rate, logs, logs/logsPerBase)
	return nil
}

// addOldBase takes an intact base from another archive, so that the leader prunes what precedes it.
func (a *fullArchive) addOldBase(from string) error {
	base, revision, err := firstBase(from)
	if err != nil {
		return err
	}
	at := time.Now().Add(-2 * weekLength)
	a.expired = a.path("log", 1, 1, at)
	return errors.Join(os.Chtimes(base, at, at), os.Rename(base, a.path("base", revision, revision, at)))
}

func (a *fullArchive) measureBucket(ctx context.Context) error {
	bucket := s3test.New(a.dir)
	endpoint, err := bucket.Listen()
	if err != nil {
		return err
	}
	return errors.Join(a.measure(ctx, "bucket", s3test.Location, "--backup-endpoint", endpoint), bucket.Close())
}

// measure prints the figures for one store. location may be followed by flags.
func (a *fullArchive) measure(ctx context.Context, name string, location ...string) error {
	ctx, cancel := context.WithTimeout(ctx, weekTimeout)
	defer cancel()
	fmt.Printf("  %s\n", name)
	a.node.Command = slices.Concat(a.node.Command, []string{"--backup-to"}, location)
	if err := a.measureLeader(ctx); err != nil {
		return err
	}
	arguments := []string{"restore", "--copy", "--node-id", "n1", "--data-dir", a.dir + "-from-" + name}
	restore, began := exec.CommandContext(ctx, a.tally, append(arguments, location...)...), time.Now()
	if out, err := restore.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	used := restore.ProcessState
	fmt.Printf("    restore: %.1f s, %.1f s of CPU time, %.0f MiB of memory\n", time.Since(began).Seconds(), (used.UserTime() + used.SystemTime()).Seconds(), peakMebibytes(used))
	return nil
}

// measureLeader restarts the node. That costs more than an election: the node waits for an answer to
// its claim, and then lists the series again.
func (a *fullArchive) measureLeader(ctx context.Context) error {
	n := a.node
	if err := os.WriteFile(a.expired, nil, 0o600); err != nil {
		return err
	}
	if _, err := startReady(ctx, n); err != nil {
		return err
	}
	began := time.Now()
	for _, step := range []struct {
		name   string
		isDone func() bool
	}{{"first upload", func() bool { return a.hasUploaded(ctx) }}, {"first pruning", a.hasPruned}} {
		for !step.isDone() {
			if err := rig.Sleep(ctx, 200*time.Millisecond); err != nil {
				return fmt.Errorf("waiting for the %s: %w", step.name, err)
			}
		}
		_, peak := proc.Memory(n.Process.PID)
		fmt.Printf("    %s: after %.1f s, %.1f s of CPU time, %d MiB more memory than with an empty archive\n",
			step.name, time.Since(began).Seconds(), proc.CPUTime(n.Process.PID).Seconds(), (peak-a.emptyBytes)>>20)
	}
	_, err := n.Process.End(syscall.SIGTERM, startTimeout)
	return err
}

func (a *fullArchive) hasUploaded(ctx context.Context) bool {
	uploads, err := metric(ctx, a.node, `tally_archive_uploads_total{kind="log"}`)
	return err == nil && uploads > 0
}

func (a *fullArchive) hasPruned() bool {
	_, err := os.Stat(a.expired)
	return errors.Is(err, os.ErrNotExist)
}
