package objstore

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"tally/internal/system/stall"
)

const (
	// readBytesMax and namesPerCall keep each call short, so that a slow share does not count as hung.
	readBytesMax = 256 << 10
	namesPerCall = 1024
)

// Get implements Store.
func (d *Directory) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	path := filepath.Join(d.root, name)
	// If the file opens too late, the garbage collector closes it.
	file, err := watchFile(ctx, d, path, func() (*os.File, error) {
		// NFS remembers that a file is missing, such as the next claim, until its folder is opened.
		if folder, err := os.Open(filepath.Dir(path)); err == nil {
			_ = folder.Close() // it was not used
		}
		return os.Open(path)
	})
	if err != nil {
		return nil, err
	}
	return &watchedFile{ctx: ctx, directory: d, file: file}, nil
}

// watchedFile is a file whose reads fail if they hang.
type watchedFile struct {
	ctx       context.Context
	directory *Directory
	file      *os.File
	buffer    []byte // an abandoned read must not write into the caller's memory
	err       error  // ends all reads
}

// Read implements io.Reader.
func (f *watchedFile) Read(p []byte) (n int, _ error) {
	if f.err != nil {
		return 0, f.err
	}
	size := min(len(p), readBytesMax)
	f.buffer = slices.Grow(f.buffer[:0], size)[:size]
	n, f.err = watchFile(f.ctx, f.directory, f.file.Name(), func() (int, error) { return f.file.Read(f.buffer) })
	return copy(p, f.buffer[:n]), f.err
}

// Close implements io.Closer.
func (f *watchedFile) Close() error { return f.directory.close(f.ctx, f.file) }

// close closes a file that was only read, even if ctx has ended.
func (d *Directory) close(ctx context.Context, file *os.File) error {
	_, err := watchFile(context.WithoutCancel(ctx), d, file.Name(), func() (none, error) { return none{}, file.Close() })
	return err
}

// List implements Store. It reads all names first, which is quick. A slow pass could find a new file
// and miss the one before it, which would look like a gap.
func (d *Directory) List(ctx context.Context, folder string) ([]File, error) {
	path := filepath.Join(d.root, folder)
	var all []string
	err := d.readNames(ctx, path, func(names []string) error {
		all = append(all, names...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(all)
	return d.describe(ctx, path, all)
}

func (d *Directory) walk(ctx context.Context, folder string, visit func(File)) error {
	path := filepath.Join(d.root, folder)
	return d.readNames(ctx, path, func(names []string) error {
		files, err := d.describe(ctx, path, names)
		for _, file := range files {
			visit(file)
		}
		return err
	})
}

// readNames passes the names in a folder to use, in batches. A missing folder has none.
// After an error, the garbage collector closes the folder. Closing it here would make an abandoned
// Readdirnames panic when it continues.
func (d *Directory) readNames(ctx context.Context, path string, use func(names []string) error) error {
	folder, err := watch(ctx, d, path, func() (*os.File, error) { return os.Open(path) })
	if err != nil {
		return ignoreMissing(err)
	}
	for {
		names, err := watch(ctx, d, path, func() ([]string, error) { return folder.Readdirnames(namesPerCall) })
		if err == io.EOF {
			_ = d.close(ctx, folder) // it was only read
			return nil
		}
		if err != nil {
			return ignoreMissing(err)
		}
		if err := use(names); err != nil {
			return err
		}
	}
}

// describe returns the named files of a folder, except those that were deleted meanwhile.
func (d *Directory) describe(ctx context.Context, path string, names []string) ([]File, error) {
	return stall.CallInSteps(ctx, &d.stored, path, d.timeout, func(ctx context.Context, allow func(time.Duration)) ([]File, error) {
		files := make([]File, 0, len(names))
		for _, name := range names {
			allow(d.timeout)
			info, err := os.Lstat(path + "/" + name)
			if failure := cmp.Or(ctx.Err(), ignoreMissing(err)); failure != nil {
				return nil, failure
			}
			if err == nil {
				files = append(files, File{Name: name, Bytes: info.Size(), Stored: info.ModTime()})
			}
		}
		return files, nil
	})
}
