package fsm

import "tally/counter"

const (
	// CheckpointInterval is the number of log indexes between two checkpoints. A checkpoint is a
	// saved state hash, used to compare nodes whose applied indexes differ.
	CheckpointInterval = 1000
	// CheckpointsMax is how many state hashes are kept.
	CheckpointsMax = 64
)

// checkpoints are the state hashes at the newest multiples of CheckpointInterval. They are not part
// of the replicated state, and are discarded when a snapshot is restored.
type checkpoints struct {
	list []counter.StateHash // sorted by index
}

// passed records a checkpoint at each new multiple of CheckpointInterval in [from, to). The state
// must be the same throughout the range. The range can span many indexes, because Raft's internal
// entries never reach the state machine.
func (c *checkpoints) passed(from, to uint64, hash func() uint64) {
	newest := (to - 1) / CheckpointInterval * CheckpointInterval
	if newest < from || newest <= c.newest() {
		return
	}
	oldest := max((from+CheckpointInterval-1)/CheckpointInterval*CheckpointInterval, c.newest()+CheckpointInterval, CheckpointInterval)
	if span := uint64((CheckpointsMax - 1) * CheckpointInterval); newest-oldest > span {
		oldest = newest - span
	}
	text := hashText(hash())
	for index := oldest; index <= newest; index += CheckpointInterval {
		c.remember(counter.StateHash{Index: index, Hash: text})
	}
}

func (c *checkpoints) newest() uint64 {
	if len(c.list) == 0 {
		return 0
	}
	return c.list[len(c.list)-1].Index
}

func (c *checkpoints) remember(h counter.StateHash) {
	if len(c.list) == CheckpointsMax {
		copy(c.list, c.list[1:])
		c.list = c.list[:CheckpointsMax-1]
	}
	c.list = append(c.list, h)
}
