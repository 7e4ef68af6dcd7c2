//go:build linux || darwin

package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// lockWait is how long lock waits for a process that is ending. The kernel releases the
	// locks of a killed process some time after the kill.
	lockWait  = time.Second
	lockRetry = 25 * time.Millisecond
)

// lock locks the data directory against other processes, until the file is closed or the process
// ends. The file contains the process ID, so that another process can show it in an error message.
func lock(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lockOpenFile(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func lockOpenFile(file *os.File) (err error) {
	for waited := time.Duration(0); ; waited += lockRetry {
		err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) || waited >= lockWait {
			break
		}
		time.Sleep(lockRetry)
	}
	if err == nil {
		err = writeHolder(file)
	} else if errors.Is(err, syscall.EWOULDBLOCK) {
		err = fmt.Errorf("%w by the process %s; stop it first, or choose another directory", ErrInUse, readHolder(file))
	}
	return err
}

func ownerOf(info fs.FileInfo) (uid, gid int) {
	stat := info.Sys().(*syscall.Stat_t)
	return int(stat.Uid), int(stat.Gid)
}

// checkUser returns an error if path exists and belongs to another user. If root created files
// there, that user's node could not open them.
func checkUser(path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || int(stat.Uid) == os.Geteuid() {
		return nil
	}
	owner := strconv.Itoa(int(stat.Uid))
	if found, err := user.LookupId(owner); err == nil {
		owner = found.Username
	}
	return fmt.Errorf("%s belongs to the user %s; run the command as this user, for example with: runuser -u %[2]s -- tally ...; or change the owner of the whole directory with chown -R (in Docker or Compose: on the host, run chown -R %[4]d on the mounted directory; in Kubernetes: set securityContext.runAsUser to %[3]d)", path, owner, stat.Uid, os.Geteuid())
}

// writeHolder writes the process ID to the lock file. It writes before it truncates: truncating
// first would free the file's block, which a full disk might not allocate again.
func writeHolder(file *os.File) error {
	n, err := fmt.Fprintln(file, os.Getpid())
	if err != nil {
		return err
	}
	return file.Truncate(int64(n))
}

func readHolder(file *os.File) string {
	text, err := io.ReadAll(io.LimitReader(file, 20))
	if err != nil || len(text) == 0 {
		return "with an unknown number"
	}
	return strings.TrimSpace(string(text))
}
