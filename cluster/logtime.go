package cluster

import "time"

// AgeTime returns the time by which old data is deleted. It is behind Now for a while after a start, an
// outage or a step of the clocks; see logtime.AgeClock.
func (n *Node) AgeTime() time.Time { return n.age.Now() }

// ageTimeKey has a recent AgeTime, in Unix milliseconds. A start applies the log again, and would otherwise
// serve events that had expired long before.
var ageTimeKey = []byte("AgeTime")

// ageSaveStep is how far AgeTime advances before a running node saves it again.
const ageSaveStep = 10 * time.Minute

// loadAgeTime ignores errors, because without the time, data only stays for longer.
func (n *Node) loadAgeTime() time.Time {
	ms, _ := n.config.Storage.Stable.GetUint64(ageTimeKey)
	n.ageSavedMs.Store(int64(ms))
	return time.UnixMilli(int64(ms))
}

// saveAgeTime saves AgeTime if it has moved by more than step.
func (n *Node) saveAgeTime(step time.Duration) error {
	aged := n.AgeTime()
	if aged.Sub(time.UnixMilli(n.ageSavedMs.Load())).Abs() <= step {
		return nil
	}
	n.ageSavedMs.Store(aged.UnixMilli())
	return n.config.Storage.Stable.SetUint64(ageTimeKey, uint64(aged.UnixMilli()))
}

// logTimeAhead returns how far log time is ahead of the voters' clocks, if this node leads and the
// difference is worth reporting. A follower may know only its own clock, which can be the wrong one.
func (n *Node) logTimeAhead() time.Duration {
	if !n.raft.Ready() {
		return 0
	}
	return n.clock.Ahead(n.machine.TimeMs())
}
