package storage

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"tally/internal/encoding/hint"
	"tally/internal/system/filemode"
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

var errMoving = errors.New("set-aside was interrupted, and has moved only a part of the data")

// setAsideCommand returns the command line that sets dir aside, in quotation marks.
func setAsideCommand(dir string) string {
	return `"tally set-aside --data-dir ` + hint.ShellWord(dir) + `"`
}

// SetAside moves everything in the data directory of a stopped node into a new folder below "old", and
// returns that folder, or "" if there was nothing to move. It deletes nothing, and also accepts corrupt
// data. If it is interrupted, Open fails until SetAside has been repeated. If a file cannot be moved,
// the others are moved back.
//
// The caller must be root or the node's user. What root creates belongs to the node's user.
func SetAside(dir string) (folder string, err error) {
	defer func() {
		if errors.Is(err, syscall.ENOSPC) {
			err = fmt.Errorf("%w; nothing is lost; free a little space or enlarge the disk, and try again", err)
		}
		err = inDirectory(Config{Dir: dir}, filemode.Explain(err))
	}()
	a, err := openAside(dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, a.close()) }()
	steps, folder, err := a.plan(time.Now())
	if err != nil {
		return "", err
	}
	wasMarked := a.has(setAsideMark)
	for _, step := range steps {
		err := step()
		if _, isRename := errors.AsType[*os.LinkError](err); isRename { // repeating would fail again
			return "", a.giveUp(err, wasMarked)
		}
		if err != nil {
			return "", err
		}
	}
	return folder, nil
}

// CheckSetAside returns an error unless SetAside has emptied the data directory, and its node has not
// entered a cluster since. It changes nothing, so the node may be running.
func CheckSetAside(dir string) (err error) {
	defer func() { err = inDirectory(Config{Dir: dir}, filemode.Explain(err)) }()
	if err := cmp.Or(checkMoved(dir), CheckMovable(dir)); err != nil {
		return err
	}
	identity, _, err := (&identityFileStore{dir: dir}).Load()
	switch {
	case errors.Is(err, ErrDamaged), errors.Is(err, ErrOldFormat):
		return fmt.Errorf("it holds data that this version cannot use; run %s", setAsideCommand(dir))
	case err != nil:
		return err
	case identity.ClusterID != "":
		return fmt.Errorf(`it holds the data of %s in cluster %s; stop the node and run %s, unless this is the one node that you have restored, or it has already joined that one`,
			identity.NodeID, identity.ClusterID, setAsideCommand(dir))
	case !isSetAside(dir):
		return fmt.Errorf("its data was not set aside; stop the node and run %s", setAsideCommand(dir))
	}
	return nil
}

// IsSetAside reports whether SetAside has been used on the data directory, and "old" has not been
// removed since. It reads the disk.
func (s *Store) IsSetAside() bool { return s.backing.IsSetAside != nil && s.backing.IsSetAside() }

// Folders reads the folders that SetAside has filled, the newest first. For each, it yields the first 8
// characters of the cluster's ID, and the value of a key in the stable store, or nil if that cannot be read.
type Folders func(key []byte) iter.Seq2[string, []byte]

// Folders returns the folders in the store's data directory.
func (s *Store) Folders() Folders {
	if s.backing.Folders == nil {
		return func([]byte) iter.Seq2[string, []byte] { return func(func(string, []byte) bool) {} }
	}
	return s.backing.Folders
}

// clusterInName finds what clusterSuffix has put into the name of a folder.
var clusterInName = regexp.MustCompile(`-cluster-([0-9a-f]{8})\b`)

// FoldersIn returns the folders in the data directory dir.
func FoldersIn(dir string) Folders {
	return func(key []byte) iter.Seq2[string, []byte] {
		return func(yield func(cluster string, value []byte) bool) {
			folders, _ := os.ReadDir(filepath.Join(dir, setAsideDir)) // most directories have none
			for _, folder := range slices.Backward(folders) {         // their names begin with the time
				path, match := filepath.Join(dir, setAsideDir, folder.Name()), clusterInName.FindStringSubmatch(folder.Name())
				if _, err := os.Lstat(filepath.Join(path, identityFile)); match == nil || errors.Is(err, fs.ErrNotExist) {
					continue // it has no cluster, or its data was moved back
				}
				value, _ := readStable(filepath.Join(path, stableFile), key) // corrupt data is set aside, too
				if !yield(match[1], value) {
					return
				}
			}
		}
	}
}

// isSetAside is also true if the disk fails, because waiting is safer than an empty cluster. SetAside
// leaves its mark readable, so an "old" that cannot be searched was made by hand.
func isSetAside(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, setAsideMark))
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.ENOTDIR)
}

// checkMoved returns errMoving if SetAside was interrupted.
func checkMoved(dir string) error {
	if _, err := os.Lstat(filepath.Join(dir, movingDir)); err == nil {
		return fmt.Errorf("%w; run %s to finish", errMoving, setAsideCommand(dir))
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

// CheckMovable returns an error if dir has other files, and none that only a node would have made.
// Unlike a node, which would merely refuse to start, SetAside would empty a directory that was named by
// mistake. So a name as common as "snapshots" is not enough.
func CheckMovable(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil || checkMoved(dir) != nil { // after an interruption, only the history may be left
		return err
	}
	isOwn := func(e fs.DirEntry) bool {
		return slices.Contains([]string{identityFile, boltLogFile, walLogDir, stableFile}, e.Name())
	}
	isOther := func(e fs.DirEntry) bool { return e.Name() != snapshotsDir && !isLeftover(e.Name()) }
	if i := slices.IndexFunc(entries, isOther); i >= 0 && !slices.ContainsFunc(entries, isOwn) {
		return fmt.Errorf("%w, such as %s; check the path", errOtherFiles, entries[i].Name())
	}
	if info, err := os.Lstat(filepath.Join(dir, setAsideDir)); err == nil && !info.IsDir() {
		return fmt.Errorf("%s must be a real directory, because the data cannot move to another disk; rename it, and try again", setAsideDir)
	}
	return nil
}

func openAside(dir string) (_ *aside, err error) {
	if err := CheckMovable(dir); err != nil {
		return nil, err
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
	for _, name := range []string{".", lockFile, identityFile} {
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
	names, err := a.dataNames(".")
	if err != nil {
		return nil, "", err
	}
	info, err := a.root.Stat(".")
	if err != nil {
		return nil, "", err
	}
	// The owner of an empty directory may not be the node's user. So any user may search "old", and the
	// group keeps the rights that it has in the data directory.
	mode := 0o755 | info.Mode()&(fs.ModeSetgid|0o020)
	steps = append(steps, func() error { return a.makeDir(setAsideDir, mode) }, a.mark)
	if len(names) == 0 && checkMoved(a.root.Name()) == nil {
		return steps, "", nil
	}
	steps = append(steps, func() error { return a.makeDir(movingDir, 0o700) })
	for _, name := range names {
		steps = append(steps, func() error { return a.move(name, filepath.Join(movingDir, name)) })
	}
	final := a.freeName(filepath.Join(setAsideDir, now.Format("2006-01-02-150405")+a.clusterSuffix()))
	steps = append(steps, func() error { return a.move(movingDir, final) })
	return steps, filepath.Join(a.root.Name(), final), nil
}

// giveUp moves the files back after a rename has failed, and returns the error to report.
func (a *aside) giveUp(cause error, keepMark bool) error {
	if err := a.undo(keepMark); err != nil {
		return fmt.Errorf("%w; moving the other files back from %s has failed too: %w", cause, movingDir, err)
	}
	if errors.Is(cause, syscall.EBUSY) || errors.Is(cause, syscall.EXDEV) {
		return fmt.Errorf("%w; nothing was moved, because files cannot move across a mount point; unmount it, and try again", cause)
	}
	return fmt.Errorf("%w; nothing was moved", cause)
}

// undo reverses the steps of plan. node.json comes last, for the reason given at dataNames.
func (a *aside) undo(keepMark bool) error {
	names, err := a.dataNames(movingDir)
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		if err := a.move(filepath.Join(movingDir, name), name); err != nil {
			return err
		}
	}
	err = a.root.Remove(movingDir)
	if err == nil && !keepMark {
		err = a.root.Remove(setAsideMark)
	}
	return errors.Join(err, a.syncParent(movingDir))
}

// dataNames returns what must be moved out of dir. node.json comes first, because without it no build
// uses the other files, even if movingDir is lost.
func (a *aside) dataNames(dir string) (names []string, err error) {
	entries, err := fs.ReadDir(a.root.FS(), dir)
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

// clusterSuffix returns the end of the folder's name, which is the same on all machines of a cluster. It is
// "" if the cluster is unknown.
func (a *aside) clusterSuffix() string {
	for _, dir := range []string{".", movingDir} {
		identity, _, _ := (&identityFileStore{dir: filepath.Join(a.root.Name(), dir)}).Load() // it may be corrupt
		if id, err := hex.DecodeString(identity.ClusterID); err == nil && len(id) > 0 {
			return fmt.Sprintf("-cluster-%.4x", id)
		}
	}
	return ""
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
	err := a.root.Mkdir(name, mode.Perm())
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
