//go:build linux

package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"tally/internal/testkit/s3test"
)

// ArchiveInterval is the --backup-interval of the nodes.
const ArchiveInterval = 500 * time.Millisecond

// ArchiveKeep is their --backup-keep. It is short, so that bases and pruning happen within a run.
const ArchiveKeep = 70 * time.Second

// Archive is the bucket of a cluster. Each machine reaches it on its own loopback interface, so the
// faults of the network do not affect it. It has faults of its own. With Config.ArchiveDirectory, the
// nodes use its directory instead.
type Archive struct {
	*s3test.Bucket
	dir, binary string
	isDirectory bool

	mu     sync.Mutex
	spared bool
}

// Archive returns the bucket, or nil without Config.Archive.
func (c *Cluster) Archive() *Archive { return c.archive }

func (c *Cluster) openArchive() (err error) {
	dir := filepath.Join(c.config.Dir, "archive")
	c.archive = &Archive{Bucket: s3test.New(dir), dir: dir, binary: c.config.Binary, isDirectory: c.config.ArchiveDirectory}
	for _, m := range c.machines {
		m.thread.do(func() { m.bucket, err = c.archive.Listen() })
		if err != nil {
			return err
		}
	}
	return nil
}

// Dir returns the directory with the files of the archive.
func (a *Archive) Dir() string { return a.dir }

// IsDirectory reports whether the nodes write to Dir, and not to the bucket.
func (a *Archive) IsDirectory() bool { return a.isDirectory }

func (m *Machine) archiveFlags() []string {
	if m.bucket == "" {
		return nil
	}
	flags := []string{"--backup-interval", ArchiveInterval.String(), "--backup-keep", ArchiveKeep.String()}
	if a := m.cluster.archive; a.isDirectory {
		return append(flags, "--backup-to", a.dir)
	}
	return append(flags, "--backup-to", s3test.Location, "--backup-endpoint", m.bucket)
}

// Torment makes the bucket fail and stall for a third of the time, until ctx ends.
func (a *Archive) Torment(ctx context.Context, seed uint64) {
	defer a.Inject(s3test.Healthy)
	random := rand.New(rand.NewPCG(seed, 0))
	faults := []s3test.Fault{s3test.Stall, s3test.Refuse, s3test.LoseReply, s3test.RefuseDelete}
	pause := func(least time.Duration) bool { return Sleep(ctx, least+time.Duration(random.Int64N(int64(least)))) }
	for i := 0; pause(2500 * time.Millisecond); i++ {
		a.mu.Lock()
		if !a.spared {
			a.Inject(faults[i%len(faults)])
		}
		a.mu.Unlock()
		pause(1250 * time.Millisecond)
		a.Inject(s3test.Healthy)
	}
}

// Spare keeps the bucket healthy, or ends that.
func (a *Archive) Spare(spared bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spared = spared
	a.Inject(s3test.Healthy)
}

// Backup returns the newest state of a series as a backup file.
func (a *Archive) Backup(ctx context.Context, series string) ([]byte, error) {
	return a.run(ctx, "newest", filepath.Join(a.dir, series))
}

// Restore returns why a revision of a series cannot be restored, or nil.
func (a *Archive) Restore(ctx context.Context, series string, revision uint64) error {
	_, err := a.run(ctx, "revision", filepath.Join(a.dir, series), fmt.Sprint(revision))
	return err
}

// WriteRestores restores random revisions, and writes them to a file as history.Restores.
func (a *Archive) WriteRestores(ctx context.Context, path string, seed uint64) error {
	restores, err := a.run(ctx, "sample", a.dir, fmt.Sprint(seed))
	return errors.Join(err, os.WriteFile(path, restores, 0o644))
}

// run calls the test build, because its state machine has other limits than that of this program.
func (a *Archive) run(ctx context.Context, args ...string) ([]byte, error) {
	var problem bytes.Buffer
	cmd := exec.CommandContext(ctx, a.binary, args...)
	cmd.Stderr = &problem
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("read the archive: %w: %s", err, &problem)
	}
	return out, nil
}
