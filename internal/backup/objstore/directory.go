package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"tally/internal/system/stall"
)

const (
	// TemporarySuffix ends the name of a file that is being written, or was when its writer crashed.
	TemporarySuffix = ".tmp"
	// ClaimPrefix begins the name of an archive's claim.
	ClaimPrefix = "claim-"
)

// Directory is a Store in a file system. Only its owner can read what it creates, unless the root
// is shared through a group.
type Directory struct {
	root         string
	reserveBytes uint64
	timeout      time.Duration // for a call that makes no progress

	// Maintenance reads and deletes old files, of which any number may hang. Those calls have a guard
	// of their own, so that they cannot use up the threads that uploads need.
	uploads, stored stall.Guard
}

// none is the result of a call that returns only an error.
type none struct{}

// watch makes a call for the root or a folder, and fails if it hangs.
func watch[T any](ctx context.Context, d *Directory, path string, call func() (T, error)) (T, error) {
	return stall.Call(ctx, &d.uploads, path, d.timeout, call)
}

// watchFile is watch for a stored file. A leader reads its claim before it uploads.
func watchFile[T any](ctx context.Context, d *Directory, path string, call func() (T, error)) (T, error) {
	if isClaim(path) {
		return watch(ctx, d, path, call)
	}
	return stall.Call(ctx, &d.stored, path, d.timeout, call)
}

func isClaim(path string) bool { return strings.HasPrefix(filepath.Base(path), ClaimPrefix) }

// Create creates the root if it is missing.
func (d *Directory) Create(ctx context.Context) (created bool, err error) {
	return watch(ctx, d, d.root, d.create)
}

func (d *Directory) create() (created bool, err error) {
	if _, err := os.Stat(d.root); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	err = makeFolder(d.root)
	return err == nil, err
}

func (d *Directory) statRoot() (fs.FileInfo, error) {
	root, err := os.Stat(d.root)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the directory %s is missing; mount it on every node, or create it if the archive is lost", d.root)
	}
	return root, err
}

// Check reports whether the root is a mount point. It fails if the root is missing, or if it was a
// mount point and is now the empty directory below it.
func (d *Directory) Check(ctx context.Context, wasMounted bool) (mounted bool, err error) {
	return watch(ctx, d, d.root, func() (bool, error) { return d.check(wasMounted) })
}

func (d *Directory) check(wasMounted bool) (mounted bool, err error) {
	if _, err := d.statRoot(); err != nil {
		return false, err
	}
	entries, err := os.ReadDir(d.root)
	if err != nil {
		return false, err
	}
	mounted = !d.sharesFileSystem(d.root + "/..") // filepath.Dir would not follow a link
	if wasMounted && !mounted && len(entries) == 0 {
		return false, fmt.Errorf("nothing is mounted at %s any more; mount it, or put any file into it to use it as it is", d.root)
	}
	return mounted, nil
}

// SharesFileSystem reports whether the root is known to be on the file system of another path.
func (d *Directory) SharesFileSystem(ctx context.Context, path string) bool {
	shares, err := watch(ctx, d, d.root, func() (bool, error) { return d.sharesFileSystem(path), nil })
	return err == nil && shares
}

func (d *Directory) sharesFileSystem(path string) bool {
	var first, second syscall.Stat_t
	return syscall.Stat(d.root, &first) == nil && syscall.Stat(path, &second) == nil && first.Dev == second.Dev
}

// share opens a new file or folder to the group of its parent, if that has the setgid bit and lets
// its group write. The umask does not count, because services often have a strict one.
func share(path string, parent fs.FileInfo, mode fs.FileMode) {
	const shared = fs.ModeSetgid | 0o070
	stat, ok := parent.Sys().(*syscall.Stat_t)
	if !ok || parent.Mode()&shared != shared {
		return
	}
	// Some file systems refuse both calls, and take owners and modes from the options of the mount.
	if os.Chown(path, -1, int(stat.Gid)) == nil && os.Chmod(path, mode) != nil {
		_ = os.Chmod(path, mode.Perm()) // systemd can forbid the setgid bit
	}
}

// Put implements Store. It never creates the root, and never replaces a file.
func (d *Directory) Put(ctx context.Context, name string, content io.Reader) error {
	path := filepath.Join(d.root, name)
	_, err := stall.CallInSteps(ctx, &d.uploads, path, d.timeout, func(ctx context.Context, allow func(time.Duration)) (none, error) {
		return none{}, d.put(ctx, path, content, func(bytes int) { allow(d.timeout + uploadTime(bytes)) })
	})
	return err
}

// put calls progress before each step, with the bytes that the step may have to store.
func (d *Directory) put(ctx context.Context, path string, content io.Reader, progress func(bytes int)) error {
	folder := filepath.Dir(path)
	root, err := d.statRoot()
	if err != nil {
		return err
	}
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s: %w", path, fs.ErrExist)
	}
	if err := makeChild(folder); err != nil {
		return err
	}
	file, err := os.CreateTemp(folder, filepath.Base(path)+".*"+TemporarySuffix)
	if err != nil {
		return err
	}
	share(file.Name(), root, 0o640)
	_, err = io.Copy(&sparingWriter{ctx: ctx, file: file, reserveBytes: d.reserveFor(path), progress: progress}, content)
	err = errors.Join(err, file.Sync(), file.Close())
	progress(0)
	// After an abandoned call, another file may have taken the name.
	if err = cmp.Or(err, ctx.Err()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return syncFolder(folder)
}

// reserveFor returns the space that a file must leave free. A claim may use the reserve, because a
// leader needs one before it can prune.
func (d *Directory) reserveFor(name string) uint64 {
	if isClaim(name) {
		return 0
	}
	return d.reserveBytes
}

// makeFolder creates a folder and its parents durably.
func makeFolder(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeFolder(filepath.Dir(path)); err != nil {
		return err
	}
	return makeChild(path)
}

// makeChild creates a folder durably, unless it exists. Its parent must exist.
func makeChild(path string) error {
	parent, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	share(path, parent, fs.ModeSetgid|0o770)
	return syncFolder(filepath.Dir(path))
}

func syncFolder(path string) error {
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// sparingWriter fails before the disk is full, because a node may keep its data on the same disk.
type sparingWriter struct {
	ctx          context.Context
	file         *os.File
	reserveBytes uint64
	progress     func(bytes int)
	unsynced     int // bytes
}

// Write implements io.Writer.
func (w *sparingWriter) Write(p []byte) (int, error) {
	var disk syscall.Statfs_t
	if err := errors.Join(w.ctx.Err(), syscall.Fstatfs(int(w.file.Fd()), &disk)); err != nil {
		return 0, err
	}
	// Some network file systems report no size at all.
	if free := disk.Bavail * uint64(disk.Bsize); disk.Blocks > 0 && free < w.reserveBytes+uint64(len(p)) {
		return 0, fmt.Errorf("the disk of %s has only %d bytes free, and %d are reserved; free some space, or lower backup-keep", filepath.Dir(w.file.Name()), free, w.reserveBytes)
	}
	// One sync of a large file could not be told from a hang.
	if w.unsynced >= partBytes {
		if err := w.file.Sync(); err != nil {
			return 0, err
		}
		w.unsynced = 0
	}
	w.unsynced += len(p)
	w.progress(w.unsynced)
	return w.file.Write(p)
}

// Delete implements Store.
func (d *Directory) Delete(ctx context.Context, name string) error {
	path := filepath.Join(d.root, name)
	_, err := watchFile(ctx, d, path, func() (none, error) { return none{}, os.Remove(path) })
	return ignoreMissing(err)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
