package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/internal/launch"
	"tally/internal/launch/load"
	"tally/internal/testkit/s3test"
)

// longerArchive is the factor between the two archives that are replayed.
const longerArchive = 10

// archive measures what --backup-to costs, and how fast an archive is replayed.
func (b *bench) archive(ctx context.Context) error {
	if b.entriesArchived < 1 {
		return errors.New("--entries must be more than 0")
	}
	perSecond, err := b.archiveWrites(ctx)
	if err := errors.Join(err, b.KillAll()); err != nil { // idle nodes would use CPU in the next measurement
		return err
	}
	return b.replays(ctx, perSecond)
}

// archiveWrites compares clusters without an archive, with one, and with a bucket that hangs. It
// returns the changes per second without an archive.
func (b *bench) archiveWrites(ctx context.Context) (perSecond float64, err error) {
	chosen, err := choose(works(), []string{"increase-64"})
	if err != nil {
		return 0, err
	}
	w := chosen[0]
	var contenders []turns.Contender
	var rates []float64
	for _, variant := range []struct {
		name  string
		fault s3test.Fault
	}{{"without archive", ""}, {"with archive", s3test.Healthy}, {"bucket hangs", s3test.Stall}} {
		bucket := s3test.New(filepath.Join(b.Dir, variant.name))
		defer func() { err = errors.Join(err, bucket.Close()) }()
		s, err := b.tallyWithBucket(ctx, variant.name, bucket, variant.fault)
		if err != nil {
			return 0, err
		}
		contenders = append(contenders, turns.Contender{Name: s.Name, Turn: func(ctx context.Context) (load.Report, error) {
			report, err := b.turn(ctx, w, s)
			if variant.fault == "" {
				rates = append(rates, report.PerSecond)
			}
			return report, err
		}})
	}
	if err := b.compare(ctx, w.name+": "+w.what, contenders); err != nil {
		return 0, err
	}
	return turns.Median(rates), nil
}

// tallyWithBucket starts three nodes. They write to the bucket, unless its fault is "".
func (b *bench) tallyWithBucket(ctx context.Context, name string, bucket *s3test.Bucket, fault s3test.Fault) (*target, error) {
	if fault == "" {
		return b.tally(ctx, name, b.program)
	}
	endpoint, err := bucket.Listen()
	if err != nil {
		return nil, err
	}
	if err := useBenchKeys(); err != nil {
		return nil, err
	}
	s, err := b.tally(ctx, name, b.program, "--backup-to", s3test.Location, "--backup-endpoint", endpoint)
	if err != nil {
		return nil, err
	}
	leader, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	defer bucket.Inject(fault)
	return s, awaitBase(ctx, s.Nodes[leader])
}

// useBenchKeys replaces the keys for buckets. Nodes inherit the environment, and must not send the
// keys of this user.
func useBenchKeys() error {
	return errors.Join(os.Setenv("AWS_ACCESS_KEY_ID", "bench"), os.Setenv("AWS_SECRET_ACCESS_KEY", "bench"), os.Unsetenv("AWS_SESSION_TOKEN"))
}

// awaitBase waits until a leader has begun its series.
func awaitBase(ctx context.Context, n *launch.Node) error {
	return rig.Until(ctx, func(ctx context.Context) error {
		if count, err := metric(ctx, n, `tally_archive_uploads_total{kind="base"}`); err != nil || count > 0 {
			return err
		}
		return errors.New("no base was uploaded")
	}, n)
}

// replays compares "tally backup --check" of a short and a long archive of single changes.
func (b *bench) replays(ctx context.Context, clusterPerSecond float64) error {
	program := filepath.Join(b.Dir, "tally")
	if _, err := rig.Execute(ctx, "go", "build", "-o", program, "./cmd/tally"); err != nil {
		return err
	}
	sizes := []int{b.entriesArchived, longerArchive * b.entriesArchived}
	var dirs []string
	for _, size := range sizes {
		dir, err := b.fillArchive(ctx, size)
		if err != nil {
			return err
		}
		dirs = append(dirs, dir)
	}
	seconds, mebibytes := make([][]float64, len(dirs)), make([][]float64, len(dirs))
	for range b.rounds {
		for i, dir := range dirs {
			check, began := exec.CommandContext(ctx, program, "backup", "--check", dir), time.Now()
			if out, err := check.CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			seconds[i] = append(seconds[i], time.Since(began).Seconds())
			mebibytes[i] = append(mebibytes[i], peakMebibytes(check.ProcessState))
		}
	}
	fmt.Printf("\nreplay of single changes of %d groups\n", groups)
	for i, size := range sizes {
		files, _ := filepath.Glob(filepath.Join(dirs[i], "*", "log-*")) // the pattern is valid
		perSecond := float64(size) / turns.Median(seconds[i])
		fmt.Printf("  %d entries: %.2f s, %.0f per second, %.1f times the cluster's rate, %.0f MiB of memory, %.1f bytes for an entry\n",
			size, turns.Median(seconds[i]), perSecond, perSecond/clusterPerSecond, turns.Median(mebibytes[i]), float64(bytesOf(files))/float64(size))
	}
	fmt.Printf("  long to short: %.1f times the time, %.2f times the memory\n", turns.Median(turns.Ratios(seconds[1], seconds[0])), turns.Median(turns.Ratios(mebibytes[1], mebibytes[0])))
	return nil
}

// fillArchive returns a directory with an archive of single changes.
func (b *bench) fillArchive(ctx context.Context, changes int) (dir string, err error) {
	dir = filepath.Join(b.Dir, fmt.Sprint("archive-", changes))
	n, err := b.single(b.program, "--backup-to", dir)
	if err != nil {
		return "", err
	}
	if _, err := startReady(ctx, n); err != nil {
		return "", err
	}
	if err := awaitBase(ctx, n); err != nil {
		return "", err
	}
	if err := increaseSingly(ctx, n, changes); err != nil {
		return "", err
	}
	_, err = n.Process.End(syscall.SIGTERM, startTimeout)
	return dir, err
}

func peakMebibytes(state *os.ProcessState) float64 {
	peak := float64(state.SysUsage().(*syscall.Rusage).Maxrss)
	if runtime.GOOS == "darwin" {
		return peak / (1 << 20)
	}
	return peak / (1 << 10)
}

func bytesOf(files []string) (sum int64) {
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			sum += info.Size()
		}
	}
	return sum
}
