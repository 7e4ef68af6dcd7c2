package surge

import (
	"fmt"
	"strconv"
	"time"

	"tally/bench/internal/offer"
)

const legend = `drift              the speed of the nodes' core, as a multiple of that in the runs for the capacity,
                   which is corrected by it; measured only with busy loops
factor, offered    the load that was planned and really offered, as multiples of the capacity;
                   less is offered if all viewers are waiting, or the callers are short of CPU
goodput, 2nd half  calls that succeeded during the surge and its second half, in the same unit
refused, unknown   calls that failed definitely, or otherwise, of those offered during the surge
recovery           after this time at half the capacity, 97% of the calls succeed within 2 s
gifts, probes      changes by a service and probes of /readyz that succeeded within 2 s
CPU, MiB, files    nodes/callers: percent of a core, and the peaks of the largest process;
                   the callers' CPU includes HAProxy's
`

const (
	// A system has recovered if recoveredShare of the calls of each later slot are prompt, and if
	// that was seen for at least recoveredTime.
	recoveredShare = 0.97
	recoveredTime  = time.Second

	rowFormat = "%9s %5s %7s %7s %7s %8s %6s %6s %7s %7s %9s %8s %7s %7s %6s %9s %11s\n"
)

// round is one surge.
type round struct {
	observation
	factor, capacity float64
	drift            float64 // 0 if it is unknown
	plan             offer.Plan
}

// setCapacity estimates the capacity during the round from the runs before and after it.
func (r *round) setCapacity(before, after capacity) {
	r.capacity = (before.rate + after.rate) / 2
	if r.speed > 0 && before.speed > 0 && after.speed > 0 {
		r.drift = float64(2 * r.speed / (before.speed + after.speed))
		r.capacity *= r.drift
	}
}

// rates returns the offered load and the goodput from a slot to the end of the surge, as multiples
// of the capacity.
func (r round) rates(from int) (offered, goodput float64) {
	sum := offer.Sum(r.Slots[from:r.plan.To])
	possible := r.capacity * timeOf(r.plan.To-from).Seconds()
	return float64(sum.Offered) / possible, float64(sum.Answered) / possible
}

// middle returns the first slot of the surge's second half. Before that, even a system that
// collapses does useful work while its queues fill.
func (r round) middle() int { return (r.plan.From + r.plan.To) / 2 }

func (r round) recovery() string {
	observable := timeOf(len(r.Slots)-r.plan.To) - recoveredTime
	if observable < 0 {
		return "-"
	}
	var took time.Duration
	for slot := r.plan.To; slot < len(r.Slots); slot++ {
		if float64(r.Slots[slot].Prompt) < recoveredShare*float64(r.plan.Due[slot]) {
			took = timeOf(slot + 1 - r.plan.To)
		}
	}
	if took > observable {
		return fmt.Sprintf(">%.1f s", observable.Seconds())
	}
	return fmt.Sprintf("%.1f s", took.Seconds())
}

func printHeading(s subject) {
	fmt.Printf("\n%s: %s; %g busy loops; surge of %v\n", s.name, s.what, s.loops, s.length)
	fmt.Printf(rowFormat, "capacity", "drift", "factor", "offered", "goodput", "2nd half", "p50 ms", "p99 ms", "refused", "unknown",
		"elections", "recovery", "gifts", "probes", "CPU", "MiB", "files")
}

func (r round) print() {
	fmt.Print(r.row())
	r.printFailures()
}

func (o observation) printFailures() {
	if example := o.Examples[offer.Refused]; example != "" {
		fmt.Printf("        first refused: %.160s\n", example)
	}
	if example := o.Examples[offer.Unknown]; example != "" {
		fmt.Printf("        first unknown: %.160s\n", example)
	}
}

func (r round) row() string {
	sum, length := offer.Sum(r.Slots[r.plan.From:r.plan.To]), timeOf(r.plan.To-r.plan.From)
	offered, goodput := r.rates(r.plan.From)
	_, lasting := r.rates(r.middle())
	multiple := func(value float64) string { return fmt.Sprintf("%.2f", value) }
	percent := func(calls int) string { return fmt.Sprintf("%.1f%%", 100*float64(calls)/float64(max(1, sum.Offered))) }
	drift, elections := "-", "-"
	if r.drift > 0 {
		drift = multiple(r.drift)
	}
	if r.countsLeaders {
		elections = strconv.Itoa(r.elections)
	}
	return fmt.Sprintf(rowFormat,
		fmt.Sprintf("%.0f/s", r.capacity), drift, multiple(r.factor), multiple(offered), multiple(goodput), multiple(lasting),
		fmt.Sprint(r.P50.Milliseconds()), fmt.Sprint(r.P99.Milliseconds()),
		percent(sum.Refused), percent(sum.Unknown()), elections, r.recovery(),
		pair(r.gifts.passed, r.gifts.sent), pair(r.probes.passed, r.probes.sent),
		pair(100*r.nodes.cpu/length, 100*(r.callers.cpu+r.proxies.cpu)/length),
		pair(r.nodes.memory>>20, r.callers.memory>>20), pair(r.nodes.files, r.callers.files))
}

func pair[N ~int | ~int64](a, b N) string {
	if a == 0 && b == 0 {
		return "-"
	}
	return fmt.Sprintf("%d/%d", a, b)
}

// timeline returns a table with a row for each second.
func timeline(plan offer.Plan, slots []offer.Slot) []byte {
	const format = "%6v %8v %8v %8v %8v %8v %8v\n"
	text := fmt.Appendf(nil, format, "second", "offered", "done", "prompt", "refused", "unknown", "answered")
	step := slotsIn(time.Second)
	for slot := 0; slot < len(slots); slot += step {
		s := offer.Sum(slots[slot:min(slot+step, len(slots))])
		text = fmt.Appendf(text, format, (slot-plan.From)/step, s.Offered, s.Done, s.Prompt, s.Refused, s.Unknown(), s.Answered)
	}
	return text
}
