package status

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"tally/cluster/internal/message"
)

const (
	// NoticeableSync is the sync time from which users notice a leader's disk.
	NoticeableSync = 50 * time.Millisecond
	// unreadySync is the sync time from which a follower's reads are better served elsewhere.
	unreadySync = 150 * time.Millisecond
	// slowFactor is how many times longer than those of a majority the syncs of a slow node take.
	slowFactor = 4
	// trendRounds is how many more rounds must speak for a judgement than against it.
	trendRounds = 5
	// idleRoundsMax is how long a node stays unready or reported without writes, which could show a
	// recovery. It stays Slow, or its priority would return in each pause of the traffic.
	idleRoundsMax = 30
	// noticeableStall is the time from which one unfinished write to the log counts as a stall.
	noticeableStall = 400 * time.Millisecond
	// stallRounds is for how many rounds with writes a stall is remembered.
	stallRounds = 30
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

// stalls notices a disk that stalls again and again. Its quickest syncs look well.
type stalls struct {
	lasts  bool // the last round saw a stall
	memory int  // the rounds until the last stall is forgotten
	repeat bool // a stall has begun while another was remembered
}

func (s *stalls) observe(stalled bool) {
	switch {
	case stalled && !s.lasts:
		s.repeat, s.memory = s.memory > 0, stallRounds
	case !stalled && s.memory > 0:
		s.memory--
		s.repeat = s.repeat && s.memory > 0
	}
	s.lasts = stalled
}

// DiskRound is what this node's storage has measured in one round.
type DiskRound struct {
	Sync           time.Duration // the quickest write to the log, or 0 if none has finished
	Stall          time.Duration // how long the oldest unfinished write to the log has waited
	BesideSnapshot bool          // a snapshot has used the same disk, which excuses slow writes
}

// Speed is the judgement of this node's disk.
type Speed struct {
	Sync       time.Duration // see message.Disk
	Noticeable bool          // users notice its syncs, whatever the other disks do
	Stalls     bool          // it stalls repeatedly, and the disks of a majority do not
	Slow       bool          // see message.Disk
	Avoidable  bool          // it is a very slow voter that does not lead, and a majority without it is well
}

// IsStillNoticeable is like Noticeable, but false as soon as the syncs are quick again.
func (s Speed) IsStillNoticeable() bool { return s.Noticeable && s.Sync >= NoticeableSync }

// DiskSpeed compares this node's syncs with those of the voters, which write the same entries.
type DiskSpeed struct {
	current atomic.Value // of type Speed

	// Only Observe uses these.
	noticeable, slow, verySlow trend
	stalls                     stalls
	idleRounds                 int
}

// Get returns the judgement of the last round.
func (d *DiskSpeed) Get() Speed {
	speed, _ := d.current.Load().(Speed)
	return speed
}

// Observe records a round.
func (d *DiskSpeed) Observe(view View, round DiskRound) {
	d.idleRounds++
	if round.Sync > 0 && (!round.BesideSnapshot || round.Sync < NoticeableSync) {
		d.idleRounds = 0
		d.compareSync(view, round.Sync)
	}
	if round.Sync > 0 || round.Stall > 0 {
		d.stalls.observe(round.Stall >= noticeableStall && !round.BesideSnapshot && view.StallsAlone(round.Stall))
	}
	if d.idleRounds > idleRoundsMax {
		d.noticeable, d.verySlow = trend{}, trend{}
	}
	othersAreWell := view.MajorityOfOthers(func(other message.NodeInfo) bool { return other.Serving && !other.Disk.Slow })
	// A non-voter is often the only node of its region, so its clients have nowhere to go.
	isVotingFollower := slices.Contains(view.Voters, view.Self.ID) && view.Leader != view.Self.ID
	d.current.Store(Speed{
		Sync:       cmp.Or(round.Sync, d.Get().Sync),
		Noticeable: d.noticeable.holds,
		Stalls:     d.stalls.repeat && d.idleRounds <= idleRoundsMax,
		Slow:       d.slow.holds || d.stalls.repeat,
		Avoidable:  d.verySlow.holds && othersAreWell && isVotingFollower,
	})
}

func (d *DiskSpeed) compareSync(view View, sync time.Duration) {
	isNoticeable := sync >= NoticeableSync
	othersAreKnown := view.MajorityOfOthers(func(other message.NodeInfo) bool { return other.Disk.Sync > 0 })
	othersAreQuick := view.MajorityOfOthers(func(other message.NodeInfo) bool {
		return other.Disk.Sync > 0 && slowFactor*max(other.Disk.Sync, other.Disk.Stall) <= sync
	})
	d.noticeable.observe(isNoticeable)
	d.verySlow.observe(sync >= unreadySync && othersAreQuick)
	if othersAreKnown || !isNoticeable { // the loss of a voter does not make a slow disk well
		d.slow.observe(isNoticeable && othersAreQuick)
	}
}
