package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"tally/internal/testkit/clustertest"
)

const (
	// slowSyncMax is the longest sync with which a majority must elect a leader and serve.
	slowSyncMax = 300 * time.Millisecond
	// slowServiceLimit is how long that may take.
	slowServiceLimit = 30 * time.Second
	// steadyTime is how long equally slow nodes must keep their leader.
	steadyTime = 5 * time.Second

	// stallMax is the longest stall that every node must survive.
	stallMax = 20 * time.Second
	// bypassLimit is how long nodes with good disks may take to serve without a stalled one.
	bypassLimit = 10 * time.Second

	// badDiskRepeats is how often each of these faults comes in a round.
	badDiskRepeats = 2
)

// hasBadDisks chooses four seeds of thirteen. No other part of a plan repeats with that period.
func hasBadDisks(seed uint64) bool { return slices.Contains([]uint64{3, 4, 8, 9}, seed%13) }

// badDiskKinds returns the faults that a cluster must bear with its default timeouts. They expect
// no node to exit, so an exit is a violation.
func badDiskKinds() []kind {
	return []kind{
		{name: "disks-slow", affects: everything, inject: slowDisks},
		{name: "disks-slow-crash", affects: everything, membersMin: 3, inject: slowDisksAndCrash},
		{name: "disks-stall", affects: everything, inject: stallDisks},
		{name: "disks-stall-crash", affects: everything, inject: stallDisksAndCrash},
	}
}

// slowSyncTime returns the longest time in half of the cases.
func slowSyncTime(random *rand.Rand) time.Duration {
	return pick(random, slowSyncMax, between(random, 50*time.Millisecond, slowSyncMax))
}

// slow sets the time of a node's syncs until the fault ends.
func (f *fault) slow(n *clustertest.Node, syncTime time.Duration) {
	var usual time.Duration
	if slices.Contains(f.world.throttled, n) {
		usual = f.world.plan.throttle.syncTime
	}
	f.heal(func() { n.Disk().SetSyncTime(usual) })
	n.Disk().SetSyncTime(syncTime)
}

// pickOneOrAll waits until all members vote, and returns one of them or all.
func (f *fault) pickOneOrAll() (nodes, error) {
	err := f.await("all members vote", f.world.allVote)
	return pick(f.random, nodes{f.pickWriter()}, f.world.nodes()), err
}

// wantService requires one of the nodes to serve in time.
func (f *fault) wantService(through nodes, limit time.Duration) {
	start := time.Now()
	if err := f.world.probeAny(through, limit); err != nil {
		f.world.violation("during %s of %v, no node served for %v: %v", f.kind.name, f.targets, limit, err)
	}
	f.prove("a change and a read took %v", time.Since(start))
}

func beginSlowDisks(f *fault) error {
	targets, err := f.pickOneOrAll()
	if err != nil {
		return err
	}
	syncTime := slowSyncTime(f.random)
	f.begin(targets, "every sync takes %v", syncTime)
	for _, n := range targets {
		f.slow(n, syncTime)
	}
	f.hold()
	return nil
}

// slowDisks requires the cluster to serve. If no node is better than the leader, it must stay.
func slowDisks(f *fault) error {
	if err := beginSlowDisks(f); err != nil {
		return err
	}
	all := f.world.nodes()
	f.wantService(all, slowServiceLimit)
	if len(f.targets) < len(all) || f.world.plan.priorities {
		return nil
	}
	leader, err := f.leader()
	if err != nil {
		return err
	}
	for start := time.Now(); time.Since(start) < steadyTime; time.Sleep(checkInterval) {
		if leader.LeaderID() != leader.ID {
			f.world.violation("%s lost the leadership at %s, although all disks were equally slow", leader.ID, time.Now().UTC().Format(time.TimeOnly))
			break
		}
	}
	return nil
}

// slowDisksAndCrash requires an election on slow disks.
func slowDisksAndCrash(f *fault) error {
	if err := beginSlowDisks(f); err != nil {
		return err
	}
	f.wantService(f.world.nodes(), slowServiceLimit)
	leader, err := f.leader()
	if err != nil {
		return err
	}
	f.heal(func() { f.world.start(leader) })
	leader.Crash()
	f.prove("the leader %s lost power", leader.ID)
	f.wantService(f.others(leader), slowServiceLimit)
	return nil
}

// beginStall returns the stalled nodes, and the time at which their disks continue.
func beginStall(f *fault) (targets nodes, end time.Time, err error) {
	if targets, err = f.pickOneOrAll(); err != nil {
		return nil, end, err
	}
	length := pick(f.random, stallMax, between(f.random, time.Second, stallMax), between(f.random, holdMin, 4*time.Second))
	f.begin(targets, "no sync ends for %v", length)
	for _, n := range targets {
		n.Disk().Stall(length)
	}
	return targets, time.Now().Add(length), nil
}

// stallDisks requires a majority with good disks to serve during a long stall.
func stallDisks(f *fault) error {
	targets, end, err := beginStall(f)
	if err != nil {
		return err
	}
	n, others := targets[0], f.others(targets...)
	before := lastIndex(n)
	if len(others) > len(targets) && !f.world.plan.isThrottled() && time.Until(end) > bypassLimit {
		f.wantService(others, bypassLimit)
	}
	time.Sleep(time.Until(end) - time.Millisecond)
	if lastIndex(n) == before {
		f.prove("the log of %s stayed at entry %d", n.ID, before)
	}
	time.Sleep(time.Until(end))
	return nil
}

// stallDisksAndCrash restarts a node during a stall. If its own disk stalls, it loses the writes that
// wait, and its start must wait too.
func stallDisksAndCrash(f *fault) error {
	_, end, err := beginStall(f)
	if err != nil {
		return err
	}
	n := f.pickWriter()
	time.Sleep(between(f.random, 0, time.Until(end)))
	n.Crash()
	f.prove("%s lost power %v before the end", n.ID, time.Until(end))
	f.hold()
	f.world.start(n)
	time.Sleep(time.Until(end))
	return nil
}
