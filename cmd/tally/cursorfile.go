package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"tally/internal/encoding/textfile"
)

// lockCursor keeps other commands from using a cursor file, until the result is closed or the process
// ends. It locks a second file, because storeCursor replaces the first. That file is never deleted,
// because another command may already have opened it.
func lockCursor(name string) (io.Closer, error) {
	if info, err := os.Lstat(name); err == nil && !info.Mode().IsRegular() {
		return nil, usagef("--cursor-file %s is not a regular file", name)
	}
	lock, err := os.OpenFile(name+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cannot store the cursor in %s: %w", name, err)
	}
	err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = errors.New("another tally watch is using it, and both would print every change; stop that command, or name another file")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot lock the cursor file %s: %w", name, err), lock.Close())
	}
	return lock, nil
}

// loadCursor returns the cursor in a file, or "" if it is empty. It creates a missing file, so that a
// wrong path is reported before any output.
func loadCursor(name string) (string, error) {
	content, err := textfile.ReadUnicode(name)
	if errors.Is(err, os.ErrNotExist) {
		return "", storeCursor(name, "")
	} else if err != nil {
		return "", err
	}
	cursor := strings.TrimSpace(string(content))
	if _, _, err := (&watchFlags{after: cursor}).position(0); err != nil {
		return "", usagef("--cursor-file %s does not contain a cursor; name a new file, or one that tally watch has written", name)
	}
	return cursor, nil
}

func storeCursor(name, cursor string) error {
	err := createFile(name, func(file io.Writer) error {
		_, err := fmt.Fprintln(file, cursor)
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot store the cursor in %s: %w", name, err)
	}
	return nil
}
