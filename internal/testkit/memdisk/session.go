package memdisk

import (
	"tally/internal/replication/storage"
)

// session is the disk as one process sees it. After the session has ended, its writes no
// longer reach the disk.
type session struct {
	disk  *Disk
	ended chan struct{} // closed by Disk.endLocked

	// Guarded by Disk.mu.
	log       file[logImage]
	stable    file[stableImage]
	identity  file[identityImage]
	snapshots file[snapshotsImage]
	history   file[historyImage]
}

func newSession(d *Disk, img image) *session {
	return &session{
		disk:      d,
		ended:     make(chan struct{}),
		log:       newFile(img.log),
		stable:    newFile(img.stable),
		identity:  newFile(img.identity),
		snapshots: newFile(img.snapshots),
		history:   newFile(img.history),
	}
}

func (s *session) volatile() image {
	return image{s.log.volatile.clone(), s.stable.volatile.clone(), s.identity.volatile.clone(), s.snapshots.volatile.clone(), s.history.volatile.clone()}
}

func (s *session) durable() image {
	return image{s.log.durable.clone(), s.stable.durable.clone(), s.identity.durable.clone(), s.snapshots.durable.clone(), s.history.durable.clone()}
}

func (s *session) backing() storage.Backing {
	return storage.Backing{
		Log:       &logStore{s},
		Stable:    &stableStore{s},
		Snapshots: &snapshotStore{s},
		Identity:  &identityStore{s},
		History:   &historyFiles{s},
		LogBytes:  s.logBytes,
		FreeBytes: s.freeBytes,

		IsSetAside: s.disk.SetAside.Load,
		Folders:    s.disk.Folders,
	}
}

// do runs one call of op, with its fault if there is one. body runs under the disk's mutex. synced
// says whether its writes are durable.
func (s *session) do(op storage.Operation, body func(synced bool) error) error {
	return s.doWrite(op, func() {}, body)
}

// doWrite is like do, for a write that a power loss can interrupt. tear performs the partial write.
func (s *session) doWrite(op storage.Operation, tear func(), body func(synced bool) error) error {
	fault := s.disk.call(s, op)
	if fault == nil {
		s.awaitSyncs(op)
		return s.locked(body, true)
	}
	if fault.Torn {
		tear()
	}
	fault.wait(s.ended)
	s.awaitSyncs(op)
	if fault.Err == nil {
		return s.locked(body, !fault.Unsynced)
	}
	if fault.Done {
		if err := s.locked(body, !fault.Unsynced); err != nil {
			return err
		}
	}
	return fault.Err
}

func (s *session) locked(body func(synced bool) error, synced bool) error {
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	return body(synced)
}

func (s *session) logBytes() (uint64, error) {
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	var n uint64
	for _, entry := range s.log.volatile.entries {
		n += uint64(len(entry.Data) + len(entry.Extensions))
	}
	return n, nil
}

func (s *session) freeBytes() (uint64, error) {
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	return s.disk.free, nil
}
