package main

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// appendedFile is the output of a consumer, if that is a regular file. Each run continues the file of
// the run before. Its methods do nothing for other output.
type appendedFile struct{ file *os.File }

func appendedTo(out io.Writer) appendedFile {
	if file, ok := out.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return appendedFile{file}
		}
	}
	return appendedFile{}
}

func (a appendedFile) size() int64 {
	if info, err := a.file.Stat(); err == nil {
		return info.Size()
	}
	return 0
}

// endLine ends the line that a crash has left unfinished, so that it does not spoil the next one.
func (a appendedFile) endLine() error {
	size, last := a.size(), []byte{'\n'}
	if size == 0 {
		return nil
	}
	// The shell has opened the file only for writing. Not every system can open it again.
	if reader, err := os.Open(fmt.Sprint("/dev/fd/", a.file.Fd())); err == nil {
		_, _ = reader.ReadAt(last, size-1)
		_ = reader.Close() // it was only read
	}
	if last[0] == '\n' {
		return nil
	}
	_, err := a.file.WriteString("\n")
	return err
}

// whole calls write, and syncs the file. Otherwise a power cut could keep the cursor and lose the
// changes before it. If write fails, whole removes its output, which the next run repeats.
func (a appendedFile) whole(write func() error) error {
	if a.file == nil {
		return write()
	}
	before, statErr := a.file.Stat()
	err := write()
	if err == nil {
		return a.file.Sync()
	}
	if statErr == nil && a.file.Truncate(before.Size()) == nil {
		_, seekErr := a.file.Seek(before.Size(), io.SeekStart)
		err = errors.Join(err, seekErr)
	}
	return err
}
