//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tally/counter"
	"tally/jepsen-lite/internal/proc"
)

// These faults change the files of the archive, which also are the objects of the bucket. The cluster
// must report each, and then show a revision that can be restored.

// noticeTime is three rounds in which a leader verifies its archive.
const noticeTime = 3 * proc.ArchiveKeep / 7

func archiveDamageKinds() []Kind {
	kind := func(name, does string, inject func(*archiveFault) error) Kind {
		return Kind{
			Name: name, Does: does, Affects: Processes | Network | Members | Leader | Load, Archive: true,
			Inject: func(i *Injection) error { return damageArchive(i, does, inject) },
		}
	}
	return []Kind{
		kind("archive-corrupt", "a bit flips in the newest base backup", corruptBases),
		kind("archive-delete", "all base backups are deleted", deleteBases),
		kind("archive-unmount", "the archive vanishes, and returns without what was written meanwhile", unmountArchive),
		kind("archive-claim", "the series gets the claim that a copy of the cluster would write", claimSeries),
	}
}

// archiveFault is a fault of an archive that has caught up.
type archiveFault struct {
	*Injection
	before  archiver
	archive *proc.Archive
	began   time.Time
}

func damageArchive(i *Injection, does string, inject func(*archiveFault) error) (err error) {
	f := &archiveFault{Injection: i, archive: i.Cluster.Archive()}
	f.archive.Spare(true)
	i.Heal(func() error { f.archive.Spare(false); return nil })
	if f.before, err = awaitArchive(i); err != nil {
		return err
	}
	f.began = time.Now()
	i.Begin([]*proc.Machine{f.before.leader.Machine}, "%s", does)
	if err := inject(f); err != nil {
		return err
	}
	repaired, err := awaitArchive(i)
	if err == nil {
		err = f.archive.Restore(i.Context, repaired.series, repaired.revision)
	}
	if err == nil {
		i.Prove("the status has revision %d, which can be restored", repaired.revision)
	}
	return f.blameLeader(err)
}

// blameLeader makes err a violation, unless a busy machine has caused an election. Its gap can hide a
// report, and a new leader trusts the objects until it has read them back.
func (f *archiveFault) blameLeader(err error) error {
	if leader, _ := f.Cluster.FindLeader(f.Context); leader != f.before.leader {
		return err
	}
	return f.brokenPromise(err)
}

// files returns the sorted paths of the series' files that match a pattern.
func (f *archiveFault) files(pattern string) []string {
	folder := filepath.Join(f.archive.Dir(), f.before.series)
	paths, _ := fs.Glob(os.DirFS(folder), pattern) // the patterns are valid
	for n := range paths {
		paths[n] = filepath.Join(folder, paths[n])
	}
	return paths
}

// awaitStatus waits until the leader's status is as wanted.
func (f *archiveFault) awaitStatus(what string, wanted func(counter.Archive) (bool, error)) error {
	err := f.AwaitFor(noticeTime, what, func() (bool, error) {
		view, err := f.before.leader.Machine.View(f.Context)
		if err != nil || view.Archive == nil {
			return false, err
		}
		return wanted(*view.Archive)
	})
	return f.blameLeader(err)
}

func (f *archiveFault) reports(status counter.Archive, loss string) bool {
	return strings.Contains(status.Loss, loss) && !status.LossTime.Before(f.began.Truncate(time.Millisecond))
}

// corruptBases also corrupts each later base until the report, because the leader reads only the
// newest. Healing flips the bits back, so that the final check can forbid all corruption.
func corruptBases(f *archiveFault) error {
	bases := f.files("base-*.zst")
	if len(bases) == 0 {
		return f.brokenPromise(errors.New("the archive has caught up, but has no base"))
	}
	next, flipped := bases[len(bases)-1], map[string]bool{}
	flipBack := func(loss string) (err error) {
		for path := range flipped {
			if !strings.Contains(loss, filepath.Base(path)) {
				err = errors.Join(err, flipLastBit(path))
				delete(flipped, path)
			}
		}
		return err
	}
	f.Heal(func() error { return flipBack("") })
	return f.awaitStatus("a report of the corruption", func(status counter.Archive) (bool, error) {
		if f.reports(status, "is corrupt") {
			err := flipBack(status.Loss) // the leader has until its next round to notice the others
			return err == nil, err
		}
		// This base was listed before the status was read, so it is not the repair.
		path := next
		if bases := f.files("base-*.zst"); len(bases) > 0 {
			next = bases[len(bases)-1]
		}
		if flipped[path] {
			return false, nil
		}
		flipped[path] = true
		return false, flipLastBit(path)
	})
}

// flipLastBit does nothing if the file has been pruned.
func flipLastBit(path string) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteAt([]byte{data[len(data)-1] ^ 1}, int64(len(data)-1))
	return errors.Join(err, file.Close())
}

func deleteBases(f *archiveFault) error {
	// The newest goes first, so that a leader that lists them meanwhile misses that one.
	for _, path := range slices.Backward(f.files("base-*.zst")) {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return f.awaitStatus("a report of the deletion", func(status counter.Archive) (bool, error) {
		return f.reports(status, f.before.series), nil
	})
}

// unmountArchive takes a directory away. A bucket becomes empty instead, like the store of a leader
// that does not share it with the earlier one.
func unmountArchive(f *archiveFault) error {
	dir := f.archive.Dir()
	away := dir + ".away"
	if err := os.Rename(dir, away); err != nil {
		return err
	}
	mount := func() error {
		if _, err := os.Stat(away); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return f.archive.Replace(away)
	}
	f.Heal(mount)
	if f.archive.IsDirectory() {
		err := f.awaitStatus("a report of the missing directory", func(status counter.Archive) (bool, error) {
			return status.Revision == 0 && strings.Contains(status.Error, "is missing"), nil
		})
		return errors.Join(err, f.Hold(), mount())
	}
	err := f.awaitStatus("a repair of the empty bucket", func(status counter.Archive) (bool, error) {
		return f.reports(status, "") && status.Revision > f.before.revision, nil
	})
	f.began = time.Now()
	if err = errors.Join(err, mount()); err != nil {
		return err
	}
	return f.awaitStatus("a report of the older archive", func(status counter.Archive) (bool, error) { return f.reports(status, ""), nil })
}

func claimSeries(f *archiveFault) error {
	number := len(f.files("claim-?????????")) + 1
	path := filepath.Join(f.archive.Dir(), f.before.series, fmt.Sprintf("claim-%09d", number))
	if err := os.WriteFile(path, fmt.Appendf(nil, `{"run":"COPY","first":%d}`, number), 0o644); err != nil {
		return err
	}
	return f.awaitStatus("an answer to the claim", func(status counter.Archive) (bool, error) {
		return status.Series == f.before.series && len(f.files("claim-?????????")) > number, nil
	})
}
