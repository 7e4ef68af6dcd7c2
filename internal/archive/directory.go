package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// temporarySuffix ends the name of a file that is being written, or was when its writer crashed.
const temporarySuffix = ".tmp"

// directory is a Store in a file system. Only its owner can read what it creates.
type directory struct {
	root         string
	reserveBytes uint64
}

// Put implements Store.
func (d *directory) Put(ctx context.Context, name string, content io.Reader) error {
	path := filepath.Join(d.root, name)
	folder := filepath.Dir(path)
	if err := makeFolder(folder); err != nil {
		return err
	}
	file, err := os.CreateTemp(folder, filepath.Base(path)+".*"+temporarySuffix)
	if err != nil {
		return err
	}
	_, err = io.Copy(&sparingWriter{ctx: ctx, file: file, reserveBytes: d.reserveBytes}, content)
	if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return syncFolder(folder)
}

// makeFolder creates a folder and its parents durably.
func makeFolder(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(path)
	if err := makeFolder(parent); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncFolder(parent)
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
	return w.file.Write(p)
}

// Get implements Store.
func (d *directory) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return os.Open(filepath.Join(d.root, name))
}

// List implements Store.
func (d *directory) List(_ context.Context, folder string) ([]File, error) {
	entries, err := os.ReadDir(filepath.Join(d.root, folder))
	if err != nil {
		return nil, ignoreMissing(err)
	}
	var files []File
	for _, entry := range entries {
		info, err := entry.Info()
		if ignoreMissing(err) != nil {
			return nil, err
		}
		if err == nil {
			files = append(files, File{Name: entry.Name(), Bytes: info.Size()})
		}
	}
	return files, nil
}

// Delete implements Store.
func (d *directory) Delete(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return ignoreMissing(os.Remove(filepath.Join(d.root, name)))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
