// Package filemode checks what other users of this machine can do with a file or directory. Its
// errors also have advice for systemd, and for containers, which have no shell to run chmod in.
package filemode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// CheckPrivate returns an error if every user can read or change the file at path.
func CheckPrivate(path string, info fs.FileInfo) error {
	return check(path, info, 0o007, "use", "o=")
}

// CheckWritable returns an error if every user can change the file or directory at path.
func CheckWritable(path string, info fs.FileInfo) error {
	return check(path, info, 0o002, "change", "o-w")
}

func check(path string, info fs.FileInfo, forbidden fs.FileMode, what, change string) error {
	mode := info.Mode().Perm()
	if mode&forbidden == 0 || runtime.GOOS == "windows" { // Windows has no permission bits
		return nil
	}
	// A mounted file keeps the owner and the mode that it has on the host. If only its mode changed,
	// the container's user could no longer read it.
	inContainer := fmt.Sprintf("in Docker or Compose: on the host, run chown %d and chmod %s on the mounted file; "+
		"in Kubernetes: give the volume defaultMode: 0440, and the pod a securityContext.fsGroup", os.Geteuid(), change)
	if info.IsDir() {
		inContainer = "in Docker, Compose or Kubernetes: if the volume is new, use a directory inside it, such as " + filepath.Join(path, "data")
	}
	return fmt.Errorf("every user of this machine can %s %s (mode %04o); run: chmod %s %[2]s (%[5]s)", what, path, mode, change, inContainer)
}

// Explain adds advice to an error that says that this process may not use a file. It returns other
// errors as they are.
func Explain(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; give the user %d access, for example with chown %[2]d on the file or its directory "+
			"(in Docker or Compose: run that on the host, on what you mount; in Kubernetes: set the pod's securityContext.fsGroup)", err, os.Geteuid())
	case errors.Is(err, syscall.EROFS):
		// With ReadWritePaths alone, a node could start before its disk is mounted, and would then
		// bootstrap an empty cluster underneath the mount point.
		return fmt.Errorf("%w; choose another place, or mount a writable volume there "+
			`(under systemd: create the directory for the node's user, run "systemctl edit tally", and add the directory both to `+
			"ReadWritePaths in [Service] and to RequiresMountsFor in [Unit], so that the node waits for its disk)", err)
	}
	return err
}
