package sim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// A throttle slows disks for the rest of a run. The zero value is none.
type throttle struct {
	syncTime time.Duration
	from     time.Duration // after the first fault; 0 means before the cluster is bootstrapped
	all      bool          // else only n1
}

// newThrottle returns a throttle for half of the runs.
func newThrottle(random *rand.Rand, duration time.Duration) throttle {
	if random.IntN(2) == 0 {
		return throttle{}
	}
	return throttle{
		syncTime: slowSyncTime(random),
		from:     pick(random, 0, between(random, 0, duration/2)),
		all:      random.IntN(3) > 0,
	}
}

func (p Plan) isThrottled() bool { return p.throttle.syncTime > 0 }

// throttledKinds returns the faults of a run with a throttle. They keep the members and their disks.
func throttledKinds() []kind { return slices.Concat(processKinds(), networkKinds()) }

// throttleIfDue begins the throttle of the plan. No fault may be in progress.
func (w *world) throttleIfDue(elapsed time.Duration) {
	if !w.plan.isThrottled() || elapsed < w.plan.throttle.from {
		return
	}
	w.throttled = w.nodes()
	if !w.plan.throttle.all {
		w.throttled = w.throttled[:1]
	}
	for _, n := range w.throttled {
		n.Disk().SetSyncTime(w.plan.throttle.syncTime)
	}
}
