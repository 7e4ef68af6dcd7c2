//go:build volumes

package serve_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"tally/internal/testkit/need"
)

// volume is a file system of the test's own, in an image on a loop device.
type volume struct {
	t    *testing.T
	path string
}

// keeper mounts an image, and waits for the end of its input. It then thaws and unmounts the volume.
// The input also ends if the test's process is killed or times out, when no cleanup function runs.
const keeper = `mount -o loop "$1" "$2" || exit
trap '' PIPE
echo mounted
read -r _
fsfreeze --unfreeze "$2"
umount "$2" || umount --lazy "$2"`

// newVolume mounts a new file system, such as "ext4", until the test ends. options are for mkfs.
func newVolume(t *testing.T, kind string, options ...string) *volume {
	t.Helper()
	for _, program := range []string{"mkfs." + kind, "mount", "fsfreeze"} {
		need.Program(t, program)
	}
	const imageBytes = 512 << 20 // XFS needs 300 MB
	dir := t.TempDir()
	image, v := filepath.Join(dir, "image"), &volume{t: t, path: filepath.Join(dir, "mount")}
	v.must(errors.Join(os.Mkdir(v.path, 0o700), os.WriteFile(image, nil, 0o600), os.Truncate(image, imageBytes)))
	v.run("mkfs."+kind, append(options, "-q", image)...)

	mount := exec.Command("sh", "-c", keeper, "sh", image, v.path)
	mount.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // so that Ctrl-C does not end it
	input, inputErr := mount.StdinPipe()
	output, outputErr := mount.StdoutPipe()
	v.must(errors.Join(inputErr, outputErr, mount.Start()))
	t.Cleanup(func() {
		if err := errors.Join(input.Close(), mount.Wait()); err != nil {
			t.Errorf("mounting or unmounting %s: %v", v.path, err)
		}
	})
	if _, err := fmt.Fscanf(output, "mounted\n"); err != nil {
		t.Fatalf("cannot mount %s; this test needs root and loop devices", image)
	}
	return v
}

func (v *volume) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func (v *volume) run(program string, args ...string) {
	v.t.Helper()
	if output, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		v.t.Fatalf("%s %v: %v\n%s", program, args, err, output)
	}
}

// whileFrozen calls during while all writes to the volumes block. It thaws them even if the test
// fails, because a node that waits for a frozen volume cannot be killed.
func whileFrozen(volumes []*volume, during func()) {
	for _, v := range volumes {
		v.run("mountpoint", "--quiet", v.path) // otherwise fsfreeze would freeze the machine's own disk
		v.run("fsfreeze", "--freeze", v.path)
		defer v.run("fsfreeze", "--unfreeze", v.path)
	}
	during()
}

// takeAllSpace fills the volume, as another program might. The returned function frees the space.
func (v *volume) takeAllSpace() (free func()) {
	file, err := os.Create(filepath.Join(v.path, "filler"))
	v.must(err)
	defer func() { v.must(file.Close()) }()
	size := int64(0)
	for _, step := range []int64{1 << 20, 4 << 10} {
		for syscall.Fallocate(int(file.Fd()), 0, size, step) == nil {
			size += step
		}
	}
	return func() { v.must(os.Remove(file.Name())) }
}

// takeAllInodes creates empty files until the volume refuses one. The returned function removes them.
func (v *volume) takeAllInodes() (free func()) {
	dir := filepath.Join(v.path, "files")
	err := os.Mkdir(dir, 0o700)
	for i := 0; err == nil; i++ {
		err = os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), nil, 0o600)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		v.t.Fatal(err)
	}
	return func() { v.must(os.RemoveAll(dir)) }
}
