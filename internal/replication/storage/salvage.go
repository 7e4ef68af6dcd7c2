package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// Corruption describes the files that Replace could read only in part, or not at all.
func (s *Store) Corruption() []string {
	if s.backing.directory == nil {
		return nil
	}
	return s.backing.directory.skipped
}

// skips reports whether err is corruption that Replace continues with, and then records it.
func (d *directory) skips(err error) bool {
	if !d.config.salvage || !errors.Is(err, ErrDamaged) {
		return false
	}
	d.skipped = append(d.skipped, withoutAdvice(err))
	return true
}

// emptyFile stands in for a log or a stable store of which nothing can be read.
type emptyFile struct{ *raft.InmemStore }

func (emptyFile) Get([]byte) ([]byte, error) { return nil, ErrKeyNotFound }
func (emptyFile) Close() error               { return nil }

// salvageStable returns the error of opening the stable store, unless Replace can do without the file.
func (d *directory) salvageStable(err error) error {
	if !d.skips(err) {
		return err
	}
	if d.stable != nil {
		_ = d.stable.Close() // nothing was written
	}
	d.stable = emptyFile{raft.NewInmemStore()}
	return nil
}

// salvageLog is like salvageStable. It opens what is left of the log, for reading.
func (d *directory) salvageLog(identity Identity, refusal error) error {
	if !d.skips(refusal) {
		return refusal
	}
	owner, err := d.openCorruptLog()
	if d.log != nil && err != nil {
		_ = d.log.Close() // nothing was written
	}
	if err != nil {
		d.log = emptyFile{raft.NewInmemStore()}
		d.skips(damaged("no entry of the log can be read: %s", withoutAdvice(err)))
	}
	// Corruption changes a few digits. The log of another directory differs in most of them.
	differing := 0
	for i := range min(len(owner), len(identity.Incarnation)) {
		if owner[i] != identity.Incarnation[i] {
			differing++
		}
	}
	if differing > incarnationBytes {
		return refusal
	}
	return nil
}

// openCorruptLog sets d.log, and returns the incarnation in the log if that can be read.
func (d *directory) openCorruptLog() (owner []byte, err error) {
	path := filepath.Join(d.path, d.logStore.name())
	var list segmentList
	read := func(call func()) {
		defer recoverFault(debug.SetPanicOnFault(true), new(error))
		call()
	}
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	options := &bbolt.Options{ReadOnly: true, Timeout: boltLockWait}
	if d.logStore == LogStoreBolt {
		db, err := bbolt.Open(path, 0o600, options)
		if err != nil {
			return nil, err
		}
		log := &salvagedBolt{boltLog: &boltLog{db: db}}
		d.log = log
		read(func() { owner, _ = log.Get([]byte(incarnationKey)) })
		read(func() { log.last, _ = log.boltLog.LastIndex() })
		if log.last == 0 { // its page is corrupt
			for log.last = d.covered(); readVerified(log, log.last+1, new(raft.Log), nil) == nil; {
				log.last++
			}
		}
		return owner, nil
	}
	// Without the list, the names of the files say how the segments follow each other.
	log := &walLog{dir: path}
	d.log = log
	read(func() {
		if db, err := bbolt.Open(walListPath(path), 0o600, options); err == nil {
			log.db = db
			if loaded, err := log.load(); err == nil {
				list = loaded
			}
			owner, _ = log.Get([]byte(incarnationKey))
		}
	})
	written, _, err := log.unlistedSegments(list)
	for _, info := range written {
		list.add(info)
	}
	if err != nil || len(list.Segments) == 0 {
		return owner, cmp.Or(err, errors.New("it has no segment"))
	}
	mark, _ := readWALMark(path) // it only adds evidence
	log.segments, _, err = readSegments(path, list, mark)
	return owner, err
}

// salvagedBolt is a log.bolt whose first or last page may be corrupt.
type salvagedBolt struct {
	*boltLog
	last uint64
}

func (l *salvagedBolt) FirstIndex() (uint64, error) { return min(1, l.last), nil }
func (l *salvagedBolt) LastIndex() (uint64, error)  { return l.last, nil }

// salvagedSnapshots also has the snapshots whose meta.json is corrupt. Their names have the term and
// the index, and their content has a checksum of its own.
type salvagedSnapshots struct {
	*snapshotFiles
	directory *directory
}

// List implements raft.SnapshotStore.
func (s salvagedSnapshots) List() ([]*raft.SnapshotMeta, error) {
	indexes, dirErr := s.indexes()
	list, listErr := s.snapshotFiles.List()
	for id := range indexes {
		if !slices.ContainsFunc(list, func(meta *raft.SnapshotMeta) bool { return meta.ID == id }) {
			list = append(list, metaOfName(id))
		}
	}
	slices.SortStableFunc(list, func(a, b *raft.SnapshotMeta) int { return cmp.Compare(b.Index, a.Index) })
	return list, errors.Join(dirErr, listErr)
}

func metaOfName(id string) *raft.SnapshotMeta {
	meta := &raft.SnapshotMeta{ID: id}
	_, _ = fmt.Sscanf(id, "%d-%d-", &meta.Term, &meta.Index) // indexes has parsed it
	return meta
}

// Open implements raft.SnapshotStore.
func (s salvagedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, refusal := s.snapshotFiles.Open(id)
	if refusal == nil {
		return meta, content, nil
	}
	file, err := os.Open(filepath.Join(s.path, id, snapshotContentFile))
	if err != nil {
		return nil, nil, refusal
	}
	meta = metaOfName(id)
	if err = s.directory.config.VerifySnapshot(meta.Index, file); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, nil, errors.Join(refusal, file.Close())
	}
	s.directory.skips(damaged("the meta.json of snapshot %s is corrupt, but its content is intact", id))
	return meta, file, nil
}
