package offer

import (
	"maps"
	"slices"
	"sync"
	"time"

	"tally/internal/launch/load"
)

// Slot counts the calls that became due in one SlotTime, except for Answered.
type Slot struct {
	Offered, Done, Refused int
	Prompt                 int // done within Timeout
	Answered               int // calls that succeeded in this slot, whenever they became due
}

// Unknown returns the number of calls without a definite outcome, including those that never ended.
func (s Slot) Unknown() int { return s.Offered - s.Done - s.Refused }

// Sum adds slots.
func Sum(slots []Slot) (sum Slot) {
	for _, s := range slots {
		sum.Offered += s.Offered
		sum.Done += s.Done
		sum.Refused += s.Refused
		sum.Prompt += s.Prompt
		sum.Answered += s.Answered
	}
	return sum
}

// Result is what a driver has measured.
type Result struct {
	Slots    []Slot
	P50, P99 time.Duration      // of calls that succeeded, from when they were due
	Examples map[Outcome]string // the first error of each outcome
}

type recorder struct {
	plan      Plan
	start     time.Time
	latencies *load.Latencies

	mu       sync.Mutex
	calls    int
	slots    []Slot
	examples map[Outcome]string
}

func newRecorder(plan Plan) *recorder {
	return &recorder{
		plan: plan, start: time.Now(), latencies: load.NewLatencies(),
		slots: make([]Slot, len(plan.Due)), examples: map[Outcome]string{},
	}
}

// record makes a call and counts it.
func (r *recorder) record(due time.Time, call Call) Outcome {
	slot := &r.slots[r.slotOf(due)]
	r.mu.Lock()
	number := r.calls
	r.calls++
	slot.Offered++
	r.mu.Unlock()

	outcome, err := call(number)

	r.mu.Lock()
	defer r.mu.Unlock()
	switch outcome {
	case Done:
		r.addSuccess(due, time.Now())
	case Refused:
		slot.Refused++
	case Skipped:
		slot.Offered--
	}
	if err != nil && r.examples[outcome] == "" {
		r.examples[outcome] = err.Error()
	}
	return outcome
}

// addSuccess is called with mu held.
func (r *recorder) addSuccess(due, now time.Time) {
	first, last, latency := r.slotOf(due), r.slotOf(now), now.Sub(due)
	r.slots[first].Done++
	if latency <= Timeout {
		r.slots[first].Prompt++
	}
	if last < len(r.slots) {
		r.slots[last].Answered++
	}
	if r.plan.From <= first && first < r.plan.To {
		r.latencies.Record(latency)
	}
}

func (r *recorder) slotOf(t time.Time) int { return int(t.Sub(r.start) / SlotTime) }

func (r *recorder) result() Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	latency := r.latencies.Summary()
	return Result{slices.Clone(r.slots), latency.P50, latency.P99, maps.Clone(r.examples)}
}
