package checker

import "sort"

// Limits of the idempotency table in the test build of the nodes.
const (
	rememberedMax   = 1 << 10
	rememberedMaxMs = 10 * 1000
	untimedMaxMs    = 15 * 1000 // for keys that are no UUIDv7, from level 8 on
	spentMaxMs      = 12 * 1000 // for how long such a key is refused if its result is evicted, from level 9 on
	aheadMaxMs      = 60 * 1000
)

// clockSlackMs is the greatest difference between clients' clocks and log time. Keys contain their
// client's time, and are evicted in that order.
const clockSlackMs = 5 * 1000

// table tells which idempotency keys the nodes may have evicted. It uses only the documented
// limits, because following the nodes' table exactly would mean copying their code.
type table struct {
	times     []int64 // log times of the executions, ascending
	crowdedMs int64   // last log time at which there may have been too many keys to keep
}

// executed records an execution.
func (t *table) executed(timeMs int64) {
	t.times = append(t.times, timeMs)
	young := timeMs - rememberedMaxMs - clockSlackMs
	first := sort.Search(len(t.times), func(i int) bool { return t.times[i] > young })
	if len(t.times)-first >= rememberedMax {
		t.crowdedMs = timeMs
	}
}

// mayHaveForgotten reports whether a key with the time requestMs may have been evicted at the log
// time nowMs. The reason can be its age, or too many newer keys.
func (t *table) mayHaveForgotten(requestMs, nowMs int64) bool {
	return requestMs <= nowMs-rememberedMaxMs || t.crowdedMs != 0 && t.crowdedMs >= requestMs-clockSlackMs
}

// mayHaveForgottenUntimed is mayHaveForgotten for the key of an execution, if that key is no UUIDv7.
func (t *table) mayHaveForgottenUntimed(e *entry, nowMs int64) bool {
	if e.level < 8 {
		return t.mayHaveForgotten(e.timeMs, nowMs)
	}
	if e.level >= 9 && nowMs-e.timeMs < rememberedMaxMs {
		return false // the key is spent if its result is evicted
	}
	return t.mayHaveEvictedUntimed(e, nowMs)
}

// mayHaveEvictedUntimed reports whether the result of an execution may have been evicted from level 8 on,
// if its key is no UUIDv7.
func (t *table) mayHaveEvictedUntimed(e *entry, nowMs int64) bool {
	first := sort.Search(len(t.times), func(i int) bool { return t.times[i] >= e.timeMs-clockSlackMs })
	return e.timeMs <= nowMs-untimedMaxMs || len(t.times)-first >= rememberedMax
}
