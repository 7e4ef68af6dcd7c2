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

// alertReserves is the free disk space, in multiples of the reserve, below which the alert
// TallyDiskNearlyFull fires.
const alertReserves = 4

// quietRoom returns how large a best-effort history may be without causing the alert for a full disk.
// It leaves marginBytes more. It sets no limit if the alert fires even without a history.
func (h *History) quietRoom(marginBytes int64) int64 {
	if !h.config.BestEffort {
		return math.MaxInt64
	}
	spare := h.usableBytes() - alertReserves*h.config.ReserveBytes
	if spare < 0 {
		return math.MaxInt64
	}
	return spare - marginBytes
}

// fetchRoom returns how large fetching may make the history. It is less than the writer allows, which
// would otherwise delete what was just fetched.
func (h *History) fetchRoom() int64 {
	reserve := h.config.ReserveBytes
	return min(h.config.BytesMax, h.usableBytes()-3*reserve, h.quietRoom(reserve))
}

// trim deletes the oldest of the segments while they take too much space, and returns the others.
func (h *History) trim(segments []*segment, diskRoom int64) []*segment {
	const message = "deleting the oldest changes from the history earlier than --history asks"
	room := min(h.config.BytesMax, h.quietRoom(h.config.ReserveBytes/4))
	for total := h.oldest().newerBytes; len(segments) > 0; segments = segments[1:] {
		switch {
		case total > room && h.config.BestEffort:
		case total > room:
			h.report(problemSize, message, fmt.Errorf("the history exceeds %d MiB; raise --history-bytes-max, or lower --history", h.config.BytesMax>>20))
		case total > diskRoom:
			h.report(problemFull, message, h.diskIsFull())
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
