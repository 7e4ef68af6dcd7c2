package history

import (
	"fmt"
	"math"
)

// usableBytes returns the size of the history plus the free space of its disk.
func (h *History) usableBytes() int64 {
	free, err := h.config.FreeBytes()
	if err != nil {
		free = math.MaxUint64
	}
	return h.oldest().newerBytes + int64(min(free, 1<<60))
}

// diskRoom returns how large the history may be for the sake of its disk. It gives up space only for a
// goal that it can reach: room to spare, or else that the node accepts changes, or else that the node
// keeps running. If deleting everything would reach none, helps is false.
func (h *History) diskRoom() (room int64, helps bool) {
	usable, reserve := h.usableBytes(), h.config.ReserveBytes
	for _, goal := range []int64{2 * reserve, reserve + reserve/4, reserve / 2} {
		if usable > goal {
			return usable - goal, true
		}
	}
	return math.MaxInt64, false
}

// fetchRoom returns how large fetching may make the history. It is less than the writer allows, which
// would otherwise delete what was just fetched.
func (h *History) fetchRoom() int64 {
	return min(h.config.BytesMax, h.usableBytes()-3*h.config.ReserveBytes)
}

// trim deletes the oldest of the segments while they have expired or take too much space, and returns
// the others.
func (h *History) trim(segments []*segment, diskRoom int64) []*segment {
	for total := h.oldest().newerBytes; len(segments) > 0; segments = segments[1:] {
		switch {
		case h.expired(segments[0].to):
		case total > h.config.BytesMax:
			h.report(problemSize, "deleting the oldest changes from the history earlier than --history asks", fmt.Errorf("the history exceeds %d MiB; raise --history-bytes-max, or lower --history", h.config.BytesMax>>20))
		case total > diskRoom:
			h.report(problemFull, "deleting the oldest changes from the history earlier than --history asks", h.diskIsFull())
		default:
			return segments
		}
		total -= segments[0].size
		h.remove(segments[0])
	}
	return nil
}

func (h *History) diskIsFull() error {
	return fmt.Errorf("the disk has less than %d MiB free; free space or add a bigger disk", 2*h.config.ReserveBytes>>20)
}
