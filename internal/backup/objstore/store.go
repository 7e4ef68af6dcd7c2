// Package objstore keeps immutable files in a directory or an S3 bucket, for package archive.
package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"
)

// Store is a directory or a bucket. Names have slashes. Its methods may be called concurrently.
// They fail if they make no progress. Put and Delete may then still take effect.
type Store interface {
	// Put creates a file, which appears only when it is complete and durable. It may refuse a name
	// that exists.
	Put(ctx context.Context, name string, content io.Reader) error
	// Get opens a file. The error wraps fs.ErrNotExist if there is none.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the files and folders directly in a folder, which may be "" or missing.
	List(ctx context.Context, folder string) ([]File, error)
	// Delete deletes a file. A missing file is no error.
	Delete(ctx context.Context, name string) error
}

// File is an entry of a folder.
type File struct {
	Name  string // without the folder
	Bytes int64
	// Stored is a time by which the store had the file, by its own clock. It may be zero.
	Stored time.Time
}

// Access says how to reach a store.
type Access struct {
	// Endpoint is the URL of the S3 service. There is no default, so that data never goes to a
	// service that nobody has named.
	Endpoint string
	// Region is that of the bucket. If it is empty, the service is asked.
	Region string
	// URLStyle says where a URL has the name of the bucket: "path", "host", or "auto" like "".
	URLStyle string
	// Encryption is the server-side encryption that uploads request: "AES256", "aws:kms",
	// "aws:kms:dsse" or "". The two methods of KMS can be followed by ":KEY".
	Encryption string
	Keys       Keys
	// InstanceRole allows asking the cloud's metadata service for credentials, if Keys is empty.
	InstanceRole bool
	// ReserveBytes is the free space that is left on the disk of a directory.
	ReserveBytes uint64
}

// Keys are the credentials for a bucket.
type Keys struct{ ID, Secret, SessionToken string }

const bucketScheme = "s3://"

// IsURL reports whether a location is meant as a URL and not as a path.
func IsURL(location string) bool {
	return strings.Contains(location, "://") || strings.HasPrefix(strings.ToLower(location), "s3:")
}

// Open returns the store at s3://BUCKET/PREFIX or in a directory. It checks the settings, but sends
// no request and creates nothing.
func Open(location string, access Access) (Store, error) {
	switch {
	case location == "":
		return nil, errors.New("the location of the archive is empty")
	case strings.HasPrefix(location, bucketScheme):
		return openBucket(location, access, nil)
	case IsURL(location):
		return nil, fmt.Errorf("an archive is a directory or %sBUCKET/PREFIX; put the URL of an S3 service into backup-endpoint", bucketScheme)
	}
	return &Directory{root: location, reserveBytes: access.ReserveBytes, timeout: stallTimeout}, nil
}

// walker is a Store that can list a folder piece by piece.
type walker interface {
	walk(ctx context.Context, folder string, visit func(File)) error
}

// Walk is like List, but does not hold the whole list in memory. The files come in any order, and any
// of those that are created meanwhile may be missing.
func Walk(ctx context.Context, store Store, folder string, visit func(File)) error {
	if w, ok := store.(walker); ok {
		return w.walk(ctx, folder, visit)
	}
	files, err := store.List(ctx, folder)
	for _, file := range files {
		visit(file)
	}
	return err
}

// WalkNames is Walk for a caller that needs only the names.
func WalkNames(ctx context.Context, store Store, folder string, visit func(name string)) error {
	d, ok := store.(*Directory)
	if !ok {
		return Walk(ctx, store, folder, func(file File) { visit(file.Name) })
	}
	return d.readNames(ctx, filepath.Join(d.root, folder), func(names []string) error {
		for _, name := range names {
			visit(name)
		}
		return nil
	})
}

// GetFrom opens a file after its first bytes.
func GetFrom(ctx context.Context, store Store, name string, offset int64) (io.ReadCloser, error) {
	if b, ok := store.(*bucket); ok {
		return b.getFrom(ctx, name, offset)
	}
	body, err := store.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	return skip(body, offset)
}

// skip returns body after its first bytes. It closes body if it fails.
func skip(body io.ReadCloser, bytes int64) (io.ReadCloser, error) {
	if _, err := io.CopyN(io.Discard, body, bytes); err != nil {
		return nil, errors.Join(err, body.Close())
	}
	return body, nil
}
