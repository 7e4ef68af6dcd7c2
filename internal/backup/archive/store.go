package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"tally/internal/backup/objstore"
)

// Store is a directory or a bucket.
type Store = objstore.Store

// IsArchive reports whether a location is a URL or a directory, and so no backup file.
func IsArchive(location string) bool {
	info, err := os.Stat(location)
	return objstore.IsURL(location) || err == nil && info.IsDir()
}

// readFile returns the content of a file. It stops one byte after bytesMax.
func readFile(ctx context.Context, store Store, name string, bytesMax int64) ([]byte, error) {
	file, err := store.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.LimitReader(file, bytesMax+1))
	return content, errors.Join(err, file.Close())
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
