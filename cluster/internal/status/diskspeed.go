package status

import (
	"sync/atomic"
	"time"

	"tally/cluster/internal/message"
)

const (
	// noticeableSync is the sync time from which users notice a leader's disk.
	noticeableSync = 50 * time.Millisecond
	// unreadySync is the sync time from which a follower's reads are better served elsewhere.
	unreadySync = 150 * time.Millisecond
	// slowFactor is how many times longer than those of a majority the syncs of a slow node take.
	slowFactor = 4
	// trendRounds is how many more rounds must speak for a judgement than against it.
	trendRounds = 5
	// idleRoundsMax is how long a node stays unready or reported without writes, which could show a
	// recovery. It stays Slow, or its priority would return in each pause of the traffic.
	idleRoundsMax = 30
)

// trend turns a condition that is checked in each round into one that changes slowly.
type trend struct {
	score int // from 0 to trendRounds
	holds bool
}

func (t *trend) observe(condition bool) {
	if condition {
		t.score = min(t.score+1, trendRounds)
	} else {
		t.score = max(t.score-1, 0)
	}
	t.holds = t.score == trendRounds || t.holds && t.score > 0
}

// Speed is the judgement of this node's disk.
type Speed struct {
	Sync       time.Duration // see message.Disk
	Noticeable bool          // users notice its syncs, whatever the other disks do
	Slow       bool          // see message.Disk
	Avoidable  bool          // it is a very slow follower, and a majority without it is well
}

// IsStillNoticeable is like Noticeable, but false as soon as the syncs are quick again.
func (s Speed) IsStillNoticeable() bool { return s.Noticeable && s.Sync >= noticeableSync }

// DiskSpeed compares this node's syncs with those of the voters, which write the same entries.
type DiskSpeed struct {
	current atomic.Value // of type Speed

	// Only Observe uses these.
	noticeable, slow, verySlow trend
	idleRounds                 int
}

// Get returns the judgement of the last round.
func (d *DiskSpeed) Get() Speed {
	speed, _ := d.current.Load().(Speed)
	return speed
}

// Observe records a round, and this node's result of storage.Store.TakeSyncTime.
func (d *DiskSpeed) Observe(view View, sync time.Duration, besideSnapshot bool) {
	d.idleRounds++
	switch {
	case sync == 0:
		sync = d.Get().Sync
	case !besideSnapshot || sync < noticeableSync: // a snapshot excuses slow syncs
		d.idleRounds = 0
		othersAreQuick := view.MajorityOfOthers(func(other message.NodeInfo) bool {
			return other.Disk.Sync > 0 && slowFactor*max(other.Disk.Sync, other.Disk.Stall) <= sync
		})
		d.noticeable.observe(sync >= noticeableSync)
		d.slow.observe(sync >= noticeableSync && othersAreQuick)
		d.verySlow.observe(sync >= unreadySync && othersAreQuick)
	}
	if d.idleRounds > idleRoundsMax {
		d.noticeable, d.verySlow = trend{}, trend{}
	}
	othersAreWell := view.MajorityOfOthers(func(other message.NodeInfo) bool { return other.Serving && !other.Disk.Slow })
	d.current.Store(Speed{
		Sync:       sync,
		Noticeable: d.noticeable.holds,
		Slow:       d.slow.holds,
		Avoidable:  d.verySlow.holds && othersAreWell && view.Leader != view.Self.ID,
	})
}
