//go:build linux

package proc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// Disk is a machine's disk: either a loop-mounted file system, which supports fault injection, or a
// plain directory, which does not.
type Disk struct {
	mount string // mount point, or the folder
	image string // file of the file system, "" for a plain folder
	bytes int64

	mu      sync.Mutex
	mounted bool
	frozen  *Freeze
}

// openDisk creates an empty disk in dir.
func openDisk(dir, name string, bytes int64) (*Disk, error) {
	d := &Disk{mount: filepath.Join(dir, name), bytes: bytes}
	if bytes > 0 {
		d.image = filepath.Join(dir, name+".img")
	}
	if err := os.MkdirAll(d.mount, 0o755); err != nil {
		return nil, err
	}
	return d, d.Wipe()
}

// Dir returns the node's data directory.
func (d *Disk) Dir() string { return filepath.Join(d.mount, "data") }

// Root returns the parent of Dir. The node stores nothing there outside Dir.
func (d *Disk) Root() string { return d.mount }

// Faulty reports whether the disk supports faults.
func (d *Disk) Faulty() bool { return d.image != "" }

// Wipe deletes everything on the disk. No process may use it.
func (d *Disk) Wipe() error {
	if !d.Faulty() {
		return os.RemoveAll(d.Dir())
	}
	if err := d.Unmount(); err != nil {
		return err
	}
	if err := os.Remove(d.image); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	f, err := os.Create(d.image)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(d.bytes), f.Close()); err != nil {
		return err
	}
	// Without lazy initialization, the kernel writes nothing in the background. Without reserved
	// blocks, the node can fill the disk completely.
	if err := run("mkfs.ext4", "-q", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard", d.image); err != nil {
		return err
	}
	return d.Mount()
}

// Save copies the data directory. No process may use it.
func (d *Disk) Save() error { return replaceDir(d.savedDir(), d.Dir()) }

// RollBack returns the data directory to the last copy of Save. No process may use it.
func (d *Disk) RollBack() error { return replaceDir(d.Dir(), d.savedDir()) }

// savedDir is outside the disk, so the copy takes none of its space.
func (d *Disk) savedDir() string { return d.mount + ".saved" }

// replaceDir replaces a directory by a durable copy of another one.
func replaceDir(to, from string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if err := run("cp", "-a", from, to); err != nil {
		return err
	}
	return run("sync", "-f", to) // otherwise a later power cut would corrupt the copy
}

// Mount mounts the file system. ext4 replays its journal, as after a power failure.
func (d *Disk) Mount() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.Faulty() || d.mounted {
		return nil
	}
	if err := run("mount", "-t", "ext4", "-o", "loop,noatime", d.image, d.mount); err != nil {
		return err
	}
	d.mounted = true
	return nil
}

// Unmount unmounts the file system and frees its loop device.
func (d *Disk) Unmount() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.mounted {
		return nil
	}
	if err := run("umount", d.mount); err != nil {
		return err
	}
	d.mounted = false
	return nil
}

// Lose cuts the disk's power. Unsynced data is lost, and every operation fails until the disk is
// unmounted and mounted again.
func (d *Disk) Lose() error { return shutDownFileSystem(d.mount) }

// Free returns the free space in bytes.
func (d *Disk) Free() (int64, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(d.mount, &s); err != nil {
		return 0, err
	}
	return int64(s.Bavail) * s.Bsize, nil
}

// Fill writes or extends a ballast file until about leave bytes are free.
func (d *Disk) Fill(leave int64) error {
	free, err := d.Free()
	if err != nil || free <= leave {
		return err
	}
	f, err := os.OpenFile(d.ballast(), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if err := syscall.Fallocate(int(f.Fd()), 0, end, free-leave); err != nil {
		return fmt.Errorf("allocate %d bytes of ballast: %w", free-leave, err)
	}
	return nil
}

// Drain deletes the ballast file.
func (d *Disk) Drain() error {
	if err := os.Remove(d.ballast()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return run("sync", "-f", d.mount) // otherwise a later power cut would bring the file back
}

func (d *Disk) ballast() string { return filepath.Join(d.mount, "ballast") }

// thaw ends a freeze, if there is one.
func (d *Disk) thaw() {
	d.mu.Lock()
	frozen := d.frozen
	d.mu.Unlock()
	if frozen != nil {
		_ = frozen.Thaw() // an error shows up when the disk is unmounted
	}
}

// close frees everything, even after a fault that was not healed.
func (d *Disk) close() error {
	d.thaw()
	err := d.Unmount()
	if d.Faulty() {
		err = errors.Join(err, os.Remove(d.image), os.Remove(d.mount))
	}
	return err
}

// run runs a system command. An error contains its output.
func run(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
