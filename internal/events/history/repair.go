package history

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
)

// isLoss reports whether a read has failed for good. Other errors may pass, like too many open files.
func isLoss(err error) bool {
	return errors.Is(err, errCorrupt) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EIO)
}

// repair reads a file again, and replaces it by its intact blocks unless all are intact. After an
// error that may pass, it changes nothing.
func (h *History) repair(s *segment) error {
	extents, loss := h.readHeader(s)
	if loss != nil && !isLoss(loss) {
		return loss
	}
	parts := []*segment{{from: s.from}}
	for _, e := range extents {
		switch b, err := h.readBlock(s, revision, e.end[revision]-1); {
		case err == nil:
			last := parts[len(parts)-1]
			last.blocks, last.to, last.size = append(last.blocks, b), b.end, last.size+int64(len(b.events))
		case isLoss(err):
			parts, loss = append(parts, &segment{from: e.end}), cmp.Or(loss, err)
		default:
			return err
		}
	}
	// If s is no longer listed, it has just expired, or another reader was first.
	if loss != nil && h.replace(s, slices.DeleteFunc(parts, func(part *segment) bool { return part.blocks == nil })...) {
		h.report(problemCorrupt, "deleting the corrupt part of a history file, to fetch its changes from other nodes; check the disk", fmt.Errorf("%s: %w", s.file, loss))
		h.metrics.fetching.Set(1)
		h.Sync(h.life)
		h.report(problemDisk, "cannot delete a history file; check the disk", h.config.Files.Remove(s.file))
	}
	return nil
}
