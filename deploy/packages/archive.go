package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// archive writes a .tar.gz with the binary and the common files in one directory.
func (r *release) archive(platform string) error {
	name := "tally_" + r.Version + "_" + strings.ReplaceAll(platform, "-", "_")
	file, err := os.Create(filepath.Join(r.Result, name+".tar.gz"))
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(file)
	archive := tar.NewWriter(compressed)
	err = errors.Join(
		addTree(archive, filepath.Join(r.Files, "share"), name, r.Time),
		addTree(archive, filepath.Dir(r.binary(platform)), name, r.Time),
	)
	return errors.Join(err, archive.Close(), compressed.Close(), file.Close())
}

// addTree adds the files below dir to the archive. All are owned by root and have the same
// modification time.
func addTree(archive *tar.Writer, dir, prefix string, modified time.Time) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		mode := int64(0o644)
		if info.Mode()&0o100 != 0 {
			mode = 0o755
		}
		header := &tar.Header{Name: prefix + "/" + filepath.ToSlash(name), Mode: mode, Size: int64(len(content)), ModTime: modified}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		_, err = archive.Write(content)
		return err
	})
}
