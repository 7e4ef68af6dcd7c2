package status

import (
	"math/bits"
	"sync/atomic"
)

// lateRoundsMin is in how many of the last 32 rounds a lagging node was late. A short stall takes fewer.
const lateRoundsMin = 10

// Lag notices that the log keeps arriving late at this node. It compares commit indexes, which depend
// on the network and the disk. The applied index would also fall behind for lack of CPU.
type Lag struct {
	committed uint64        // the highest commit index of others in earlier rounds; only Observe uses it
	late      atomic.Uint32 // one bit for each of the last rounds
}

// Observe records a round.
func (l *Lag) Observe(view View) {
	late := l.late.Load() << 1
	if view.Self.CommitIndex < l.committed {
		late |= 1
	}
	l.late.Store(late)
	for _, answer := range view.Answers {
		l.committed = max(l.committed, answer.CommitIndex)
	}
}

// Lasts reports whether this node was often more than a round behind in the last half minute.
func (l *Lag) Lasts() bool { return bits.OnesCount32(l.late.Load()) >= lateRoundsMin }
