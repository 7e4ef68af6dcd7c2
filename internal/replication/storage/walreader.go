package storage

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
)

// readAheadBytes is how much is read at once while entries are read in order. A system call for each
// entry would slow down a node that starts or catches up.
const readAheadBytes = 16 << 10

// segmentReader reads segments. It keeps only the file of the last read open, so that a long log
// does not use up the file descriptors. Raft reads entries in order.
type segmentReader struct {
	mu     sync.Mutex
	file   *os.File // may be nil
	id     uint64   // of the segment in file
	closed bool

	// ahead has the bytes from offset on, where the last read ended. Each is returned only once, so
	// callers own what they get, and reading an entry again checks the disk again.
	offset int
	ahead  []byte
}

// read returns the span of an entry of a segment in dir.
func (r *segmentReader) read(dir string, s *segment, index uint64) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.open(dir, s); err != nil {
		return nil, err
	}
	from, to := s.span(index)
	size := to - from
	if from != r.offset || size > len(r.ahead) {
		if from == r.offset {
			to = max(to, min(from+readAheadBytes, s.end)) // the bytes after s.end will change
		}
		data := make([]byte, to-from)
		switch n, err := r.file.ReadAt(data, int64(from)); {
		case n >= size: // an error concerns only later entries
			r.ahead = data[:n]
		case errors.Is(err, io.EOF):
			return nil, damaged("the segment %s is truncated", s.name())
		default:
			return nil, err
		}
	}
	data := r.ahead[:size:size]
	r.offset, r.ahead = from+size, r.ahead[size:]
	return data, nil
}

// open makes r.file the file of a segment.
func (r *segmentReader) open(dir string, s *segment) error {
	if r.closed {
		return ErrClosed
	}
	if r.file != nil && r.id == s.ID {
		return nil
	}
	r.closeFile()
	r.id = s.ID
	err := withDescriptor(func() (err error) {
		r.file, err = os.Open(filepath.Join(dir, s.name()))
		return err
	})
	if errors.Is(err, os.ErrNotExist) {
		return damaged("the segment %s is missing", s.name())
	}
	return err
}

// release closes the file of a deleted segment, which would otherwise keep its disk space.
func (r *segmentReader) release(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.id == id {
		r.closeFile()
	}
}

func (r *segmentReader) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.closeFile()
}

func (r *segmentReader) closeFile() {
	if r.file != nil {
		_ = r.file.Close() // it was only read
		r.file, r.offset, r.ahead = nil, 0, nil
	}
}
