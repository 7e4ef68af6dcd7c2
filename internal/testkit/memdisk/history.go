package memdisk

import (
	"bytes"
	"io/fs"
	"maps"
	"math"
	"slices"

	"tally/internal/replication/storage"
)

// The operations on the files of the history, for Inject and Calls.
const (
	OpReadHistory  storage.Operation = "read_history"
	OpWriteHistory storage.Operation = "write_history"
)

// historyImage has the files of the history by name. Contents are never changed in place.
type historyImage struct{ files map[string][]byte }

func (img historyImage) clone() historyImage {
	files := map[string][]byte{}
	maps.Copy(files, img.files)
	return historyImage{files}
}

// historyFiles implements storage.Files. A removal becomes durable with the next write.
type historyFiles struct{ *session }

func (h *historyFiles) List() (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, h.locked(func(bool) error {
		for name, content := range h.history.volatile.files {
			sizes[name] = int64(len(content))
		}
		return nil
	}, false)
}

func (h *historyFiles) Read(name string, offset, length int64) (data []byte, err error) {
	err = h.do(OpReadHistory, func(bool) error {
		content, found := h.history.volatile.files[name]
		if !found {
			return fs.ErrNotExist
		}
		size := int64(len(content))
		data = bytes.Clone(content[min(offset, size):min(offset+length, size)])
		return nil
	})
	return data, err
}

func (h *historyFiles) Write(name string, content []byte) error {
	content = bytes.Clone(content)
	return h.do(OpWriteHistory, func(synced bool) error {
		h.resize(name, len(content))
		h.history.change(func(img *historyImage) { img.files[name] = content }, synced)
		return nil
	})
}

func (h *historyFiles) Remove(name string) error {
	return h.locked(func(bool) error {
		h.resize(name, 0)
		h.history.change(func(img *historyImage) { delete(img.files, name) }, false)
		return nil
	}, false)
}

// resize adjusts the free space of the disk for a file that gets a new size.
func (h *historyFiles) resize(name string, size int) {
	if d := h.disk; d.session == h.session && d.free < math.MaxInt64 {
		d.free = uint64(max(0, int64(d.free)+int64(len(h.history.volatile.files[name])-size)))
	}
}

// HistoryFiles returns the names of the history's files, oldest first.
func (d *Disk) HistoryFiles() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session != nil {
		return slices.Sorted(maps.Keys(d.session.history.volatile.files))
	}
	return slices.Sorted(maps.Keys(d.image.history.files))
}

// CorruptHistory flips one bit in a file of the history, and reports whether the file exists. The
// offset wraps around, so -1 is the last byte.
func (d *Disk) CorruptHistory(name string, offset int) (found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	flip := func(img *historyImage) {
		if content := bytes.Clone(img.files[name]); len(content) > 0 {
			content[(offset%len(content)+len(content))%len(content)] ^= 0x40
			img.files[name], found = content, true
		}
	}
	if d.session == nil {
		flip(&d.image.history)
	} else {
		d.session.history.change(flip, true)
	}
	return found
}
