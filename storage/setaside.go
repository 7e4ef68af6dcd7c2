package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"tally/internal/filemode"
)

const (
	// setAsideDir keeps the old data during a restore. It is inside the data directory, because a mount
	// point cannot be renamed, and no other disk may have room.
	setAsideDir = "old"
	// setAsideMark is an empty file that SetAside leaves; see Store.IsSetAside.
	setAsideMark = setAsideDir + "/SET-ASIDE"
	// movingDir receives the files, and gets its final name when it has all of them. While it exists,
	// the data directory cannot be opened.
	movingDir = setAsideDir + "/unfinished"
)

var errMoving = errors.New(`"tally set-aside" was interrupted, and has moved only a part of the data; run it again to finish`)

// SetAside moves everything in the data directory of a stopped node into a new folder below "old", and
// returns that folder, or "" if there was nothing to move. It deletes nothing, and also accepts corrupt
// data. If it is interrupted, Open fails until SetAside has been repeated.
//
// The caller must be root or the node's user. What root creates belongs to the node's user.
func SetAside(dir string) (folder string, err error) {
	defer func() { err = inDirectory(Config{Dir: dir}, filemode.Explain(err)) }()
	a, err := openAside(dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, a.close()) }()
	steps, folder, err := a.plan(time.Now())
	if err != nil {
		return "", err
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return "", err
		}
	}
	return folder, nil
}

// CheckSetAside returns an error unless SetAside has emptied the data directory, and its node has not
// entered a cluster since. It changes nothing, so the node may be running.
func CheckSetAside(dir string) (err error) {
	defer func() { err = inDirectory(Config{Dir: dir}, filemode.Explain(err)) }()
	d := newDirectory(Config{Dir: dir})
	if err := d.check(); err != nil {
		return err
	}
	identity, _, err := d.identity.Load()
	switch {
	case err != nil:
		return err
	case identity.ClusterID != "":
		return fmt.Errorf(`it holds the data of %s in cluster %s; if that is the old cluster, stop the node and run "tally set-aside"; if it is the new one, just start the node`,
			identity.NodeID, identity.ClusterID)
	case !isSetAside(dir):
		return errors.New(`its data was not set aside; stop the node and run "tally set-aside"`)
	}
	return nil
}

// IsSetAside reports whether SetAside has been used on the data directory, and "old" has not been
// removed since. It reads the disk.
func (s *Store) IsSetAside() bool { return s.backing.IsSetAside != nil && s.backing.IsSetAside() }

// isSetAside is also true if the disk fails, because waiting is safer than an empty cluster. SetAside
// leaves its mark readable, so an "old" that cannot be searched was made by hand.
func isSetAside(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, setAsideMark))
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.ENOTDIR)
}

// checkMoved returns errMoving if SetAside was interrupted.
func checkMoved(dir string) error {
	if _, err := os.Lstat(filepath.Join(dir, movingDir)); err == nil {
		return errMoving
	}
	return nil
}

// aside is a data directory that SetAside has opened.
type aside struct {
	// root keeps all operations inside the directory. The node's user could otherwise put a symbolic link
	// there that leads root to any file.
	root     *os.Root
	lock     *os.File // nil if no node has ever used the directory
	uid, gid int      // of the node's user
}

func openAside(dir string) (_ *aside, err error) {
	// After an interruption, only files such as the history may be left.
	if err := newDirectory(Config{Dir: dir}).checkNames(); errors.Is(err, errOtherFiles) && checkMoved(dir) == nil {
		return nil, fmt.Errorf("%w; check the path", errOtherFiles)
	}
	a := &aside{}
	if a.root, err = os.OpenRoot(dir); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.close())
		}
	}()
	// The directory itself may belong to root, as a volume of Kubernetes does.
	used := false
	for _, name := range []string{".", identityFile, lockFile} {
		if info, err := a.root.Stat(name); err == nil {
			a.uid, a.gid = ownerOf(info)
			used = name != "."
		}
	}
	// Leave no lock file where there is no data. If root owned it, no node could start there.
	if !used {
		return a, nil
	}
	if os.Geteuid() != 0 {
		if err := checkUser(filepath.Join(dir, lockFile)); err != nil {
			return nil, err
		}
	}
	if a.lock, err = a.root.OpenFile(lockFile, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, err
	}
	return a, errors.Join(a.give(lockFile), lockOpenFile(a.lock))
}

// plan returns the steps of SetAside, and the path of the folder that they fill.
func (a *aside) plan(now time.Time) (steps []func() error, folder string, err error) {
	names, err := a.dataNames()
	if err != nil {
		return nil, "", err
	}
	// Any user may search "old", because the owner of an empty directory may not be the node's user yet.
	steps = append(steps, func() error { return a.makeDir(setAsideDir, 0o755) }, a.mark)
	if len(names) == 0 && checkMoved(a.root.Name()) == nil {
		return steps, "", nil
	}
	steps = append(steps, func() error { return a.makeDir(movingDir, 0o700) })
	for _, name := range names {
		steps = append(steps, func() error { return a.move(name, filepath.Join(movingDir, name)) })
	}
	final := a.freeName(filepath.Join(setAsideDir, now.Format("2006-01-02-150405")))
	steps = append(steps, func() error { return a.move(movingDir, final) })
	return steps, filepath.Join(a.root.Name(), final), nil
}

// dataNames returns what must be moved. node.json comes first, because without it no build uses the
// other files, even if movingDir is lost.
func (a *aside) dataNames() (names []string, err error) {
	entries, err := fs.ReadDir(a.root.FS(), ".")
	for _, entry := range entries {
		switch name := entry.Name(); name {
		case setAsideDir, lostAndFound, lockFile:
		case identityFile:
			names = slices.Insert(names, 0, name)
		default:
			names = append(names, name)
		}
	}
	return names, err
}

// freeName returns name, with a number if that is needed to make it unused.
func (a *aside) freeName(name string) string {
	free := name
	for number := 2; a.has(free); number++ {
		free = fmt.Sprintf("%s-%d", name, number)
	}
	return free
}

func (a *aside) has(name string) bool {
	_, err := a.root.Lstat(name)
	return err == nil
}

func (a *aside) makeDir(name string, mode fs.FileMode) error {
	err := a.root.Mkdir(name, mode)
	if err == nil {
		err = a.root.Chmod(name, mode) // regardless of the umask
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return errors.Join(a.give(name), a.syncParent(name))
}

func (a *aside) mark() error {
	if a.has(setAsideMark) {
		return a.syncParent(setAsideMark)
	}
	if err := a.root.WriteFile(setAsideMark, nil, 0o644); err != nil {
		return err
	}
	return errors.Join(a.give(setAsideMark), a.syncParent(setAsideMark))
}

// move renames durably, and never replaces a file.
func (a *aside) move(from, to string) error {
	if a.has(to) {
		return fmt.Errorf("both %s and %s exist, because files were added after an interruption; move %s out of the data directory, and try again", from, to, from)
	}
	if err := a.root.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(a.syncParent(to), a.syncParent(from))
}

// give makes the node's user the owner of a file that root has created.
func (a *aside) give(name string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return a.root.Lchown(name, a.uid, a.gid)
}

func (a *aside) syncParent(name string) error {
	return syncPath(filepath.Join(a.root.Name(), filepath.Dir(name)))
}

func (a *aside) close() (err error) {
	if a.lock != nil {
		err = a.lock.Close()
	}
	return errors.Join(err, a.root.Close())
}
