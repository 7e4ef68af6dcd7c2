package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"tally/internal/backup/objstore"
)

const (
	// downloadTimeout is how long a restore repeats a request that makes no progress.
	downloadTimeout  = time.Minute
	downloadPauseMax = 2 * time.Second
)

// retrying is a Store whose reads outlast transient failures.
type retrying struct {
	Store
	answered atomic.Bool
}

func (s *retrying) isTransient(err error) bool {
	switch status, refused := objstore.Refusal(err); {
	case refused:
		return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
	case errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*fs.PathError)):
		return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ESTALE)
	}
	// A store that has never answered probably has another address.
	return s.answered.Load() || errors.Is(err, io.ErrUnexpectedEOF)
}

func (s *retrying) retry(ctx context.Context, try func() error) error {
	err := try()
	began := time.Now()
	for pause := retryMin; err != nil; pause = min(2*pause, downloadPauseMax) {
		if !s.isTransient(err) || !sleep(ctx, pause) {
			return errors.Join(err, ctx.Err())
		}
		if time.Since(began) > downloadTimeout {
			return fmt.Errorf("%w (tried for %v)", err, downloadTimeout)
		}
		err = try()
	}
	s.answered.Store(true)
	return nil
}

// List implements Store.
func (s *retrying) List(ctx context.Context, folder string) (files []objstore.File, err error) {
	err = s.retry(ctx, func() (err error) {
		files, err = s.Store.List(ctx, folder)
		return err
	})
	return files, err
}

// Get implements Store.
func (s *retrying) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	file := &resumingFile{ctx: ctx, store: s, name: name}
	if err := s.retry(ctx, file.open); err != nil {
		return nil, err
	}
	return file, nil
}

// resumingFile continues a broken download. That is safe because objects never change.
type resumingFile struct {
	ctx    context.Context
	store  *retrying
	name   string
	body   io.ReadCloser // nil after a failure
	offset int64
}

// open opens the file at its offset, unless it is open.
func (f *resumingFile) open() error {
	if f.body != nil {
		return nil
	}
	body, err := objstore.GetFrom(f.ctx, f.store.Store, f.name, f.offset)
	if err == nil {
		f.body = body
	}
	return err
}

// Read implements io.Reader.
func (f *resumingFile) Read(p []byte) (n int, end error) {
	err := f.store.retry(f.ctx, func() error {
		err := f.open()
		if err != nil {
			return err
		}
		if n, err = f.body.Read(p); err == nil || err == io.EOF {
			end = err
			return nil
		}
		_ = f.Close() // report the first error
		if n > 0 {
			return nil
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("%s: %w", f.name, err)
	}
	f.offset += int64(n)
	return n, end
}

// Close implements io.Closer.
func (f *resumingFile) Close() error {
	body := f.body
	if body == nil {
		return nil
	}
	f.body = nil
	return body.Close()
}
