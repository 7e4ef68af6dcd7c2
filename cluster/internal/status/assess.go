package status

import "tally/counter"

// The names of the readiness checks. GET /readyz shows them, so never rename one.
const (
	CheckDiskHang  = "disk_hang"
	CheckLeader    = "leader"
	CheckCaughtUp  = "caught_up"
	CheckMember    = "member"
	CheckClock     = "clock"
	CheckHistory   = "history"
	CheckShutdown  = "shutdown"
	CheckDiskSpeed = "disk_speed"
)

// Facts is what a node has observed about itself. The zero value describes a node without problems.
type Facts struct {
	Hung          bool // see Hang
	Stopping      bool // it has been told to stop
	CutOff        bool // in the last rounds it could not serve, and now it has no link to a leader
	NoLeader      bool // it knows no leader
	Behind        bool // its last probe of a linearizable read has failed
	Misplaced     bool // it is no member, or not the member that its settings describe
	CopiesHistory bool // it waits for its first copy of the history
	SlowDisk      bool // see Speed.Slow; false if the node tolerates a slow disk
	Avoidable     bool // see Speed.Avoidable
}

// An Assessment is everything that follows from a node's facts.
type Assessment struct {
	Condition Condition
	// Checks are the readiness checks for reads, without their details.
	Checks []counter.Check
	// Ready means that all Checks pass. CanServe ignores CheckDiskSpeed.
	Ready, CanServe bool
	// Sick means that the node's clients should move to other nodes.
	Sick bool
	// Serving and Slow are for the other members, which choose the next leader by them. See
	// message.NodeInfo.Serving and message.Disk.
	Serving, Slow bool
}

// Assess returns the readiness and the condition of a node. A node that is Well is always ready, and a
// node that is Slow fails no check except CheckDiskSpeed.
func Assess(f Facts) Assessment {
	// An election says nothing about one node, so NoLeader must not change what the others hear.
	// If a node stays without a leader, it is soon Behind.
	answersReads := !f.Hung && !f.Stopping && !f.Behind
	slow := answersReads && f.SlowDisk
	avoidable := slow && f.Avoidable

	a := Assessment{Serving: answersReads && !f.Misplaced && !f.CopiesHistory, Slow: slow, Checks: checksOf(f, avoidable)}
	a.CanServe = a.Serving && !f.NoLeader
	a.Ready = a.CanServe && !avoidable
	switch {
	case f.Hung:
		a.Condition = Hung
	case f.Stopping:
		a.Condition = Stopping
	case f.CutOff && !a.CanServe: // the last round can be a second old
		a.Condition, a.Serving = CutOff, false
	case f.Behind:
		a.Condition = CatchingUp
	case !a.CanServe:
		a.Condition = Unready
	case slow:
		a.Condition = Slow
	default:
		a.Condition = Well
	}
	a.Sick = a.Condition.IsUnusable() || avoidable
	return a
}

// checksOf lists the readiness checks. A hang comes first, because it makes the other checks fail. The
// disk's speed comes last, so that the HAProxy settings can see that nothing else has failed.
func checksOf(f Facts, avoidable bool) []counter.Check {
	var checks []counter.Check
	for _, c := range []struct {
		name          string
		fails, always bool // always means that the check is also listed while it passes
	}{
		{CheckDiskHang, f.Hung, false},
		{CheckLeader, f.NoLeader, true},
		{CheckCaughtUp, f.Behind, true},
		{CheckMember, f.Misplaced, true},
		{CheckClock, false, true}, // a wrong clock is only reported
		{CheckHistory, f.CopiesHistory, false},
		{CheckShutdown, f.Stopping, false},
		{CheckDiskSpeed, avoidable, false},
	} {
		if c.fails || c.always {
			checks = append(checks, counter.Check{Name: c.name, OK: !c.fails})
		}
	}
	return checks
}

// MayBeSick reports whether Assess can find a node with these facts sick, whatever its other facts are.
func (f Facts) MayBeSick() bool { return f.Hung || f.CutOff || f.SlowDisk && f.Avoidable }
