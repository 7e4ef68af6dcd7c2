package storage

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Files is a directory of immutable files that a node can do without. Its errors do not stop the
// node. It is safe for concurrent use.
type Files interface {
	// List returns the sizes of all files by name. It includes those of interrupted writes. The map
	// is nil if the directory does not exist; see Config.KeepsHistory.
	List() (map[string]int64, error)
	// Read returns length bytes from offset on, or fewer if the file ends.
	Read(name string, offset, length int64) ([]byte, error)
	// Write creates a file durably. After a crash, the name has all of the content or does not exist.
	Write(name string, content []byte) error
	// Remove deletes a file, if it exists. The file can be back after a crash.
	Remove(name string) error
}

// diskFiles is the path of a directory, which the first Write creates.
type diskFiles string

func (d diskFiles) List() (map[string]int64, error) {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	sizes := map[string]int64{}
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && !info.IsDir() {
			sizes[entry.Name()] = info.Size()
		}
	}
	return sizes, err
}

func (d diskFiles) Read(name string, offset, length int64) ([]byte, error) {
	file, err := os.Open(filepath.Join(string(d), name))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data := make([]byte, length)
	n, err := file.ReadAt(data, offset)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return data[:n], err
}

func (d diskFiles) Write(name string, content []byte) error {
	err := replaceFile(string(d), name, content)
	if errors.Is(err, fs.ErrNotExist) {
		if err = makeDir(string(d)); err == nil {
			err = replaceFile(string(d), name, content)
		}
	}
	if err != nil {
		_ = d.Remove(name + temporarySuffix) // it may take the last free space
	}
	return err
}

// Link gives a file a second name, durably.
func (d diskFiles) Link(name, other string) error {
	if err := os.Link(filepath.Join(string(d), name), filepath.Join(string(d), other)); err != nil {
		return err
	}
	return syncPath(string(d))
}

func (d diskFiles) Remove(name string) error { return os.RemoveAll(filepath.Join(string(d), name)) }
