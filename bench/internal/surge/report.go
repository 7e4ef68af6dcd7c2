package surge

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tally/bench/internal/offer"
	"tally/bench/internal/turns"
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

// recovery returns the time from the end of the surge to the end of the last slot with slow calls.
func (r round) recovery() (took time.Duration) {
	for slot := r.plan.To; slot < len(r.Slots); slot++ {
		if float64(r.Slots[slot].Prompt) < recoveredShare*float64(r.plan.Due[slot]) {
			took = timeOf(slot + 1 - r.plan.To)
		}
	}
	return took
}

func (r round) formatRecovery(took time.Duration) string {
	switch observable := timeOf(len(r.Slots)-r.plan.To) - recoveredTime; {
	case observable < 0:
		return "-"
	case took > observable:
		return fmt.Sprintf(">%.1f s", observable.Seconds())
	}
	return fmt.Sprintf("%.1f s", took.Seconds())
}

func heading(s subject) string {
	return fmt.Sprintf("\n%s: %s; %g busy loops; surge of %v\n", s.name, s.what, s.loops, s.length) +
		fmt.Sprintf(rowFormat, "capacity", "drift", "factor", "offered", "goodput", "2nd half", "p50 ms", "p99 ms", "refused", "unknown",
			"elections", "recovery", "gifts", "probes", "CPU", "MiB", "files")
}

func (r round) print() {
	fmt.Print(row(r))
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

// medianRows returns a row for each factor.
func medianRows(rounds []round) string {
	byFactor := map[float64][]round{}
	for _, r := range rounds {
		byFactor[r.factor] = append(byFactor[r.factor], r)
	}
	var rows strings.Builder
	for _, factor := range slices.Sorted(maps.Keys(byFactor)) {
		rows.WriteString(row(byFactor[factor]...))
	}
	return rows.String()
}

// figures returns the numbers of the round's row, by name.
func (r round) figures() map[string]float64 {
	sum, length := offer.Sum(r.Slots[r.plan.From:r.plan.To]), timeOf(r.plan.To-r.plan.From)
	offered, goodput := r.rates(r.plan.From)
	_, lasting := r.rates(r.middle())
	percent := func(calls int) float64 { return 100 * float64(calls) / float64(max(1, sum.Offered)) }
	return map[string]float64{
		"capacity": r.capacity, "drift": r.drift, "offered": offered, "goodput": goodput, "lasting": lasting,
		"p50": float64(r.P50.Milliseconds()), "p99": float64(r.P99.Milliseconds()),
		"refused": percent(sum.Refused), "unknown": percent(sum.Unknown()),
		"elections": float64(r.elections), "recovery": float64(r.recovery()),
		"gifts": float64(r.gifts.passed), "probes": float64(r.probes.passed),
		"nodes' CPU": float64(100 * r.nodes.cpu / length), "callers' CPU": float64(100 * (r.callers.cpu + r.proxies.cpu) / length),
		"nodes' MiB": float64(r.nodes.memory >> 20), "callers' MiB": float64(r.callers.memory >> 20),
		"nodes' files": float64(r.nodes.files), "callers' files": float64(r.callers.files),
	}
}

// row has the median of each figure, over rounds of one subject and factor.
func row(rounds ...round) string {
	values := map[string][]float64{}
	for _, r := range rounds {
		for name, value := range r.figures() {
			values[name] = append(values[name], value)
		}
	}
	median := func(name string) float64 { return turns.Median(values[name]) }
	cell := func(format, name string) string { return fmt.Sprintf(format, median(name)) }
	used := func(name string) string { return pair(int(median("nodes' "+name)), int(median("callers' "+name))) }
	first, drift, elections := rounds[0], "-", "-"
	if median("drift") > 0 {
		drift = cell("%.2f", "drift")
	}
	if first.countsLeaders {
		elections = cell("%.0f", "elections")
	}
	return fmt.Sprintf(rowFormat,
		cell("%.0f/s", "capacity"), drift, fmt.Sprintf("%.2f", first.factor),
		cell("%.2f", "offered"), cell("%.2f", "goodput"), cell("%.2f", "lasting"),
		cell("%.0f", "p50"), cell("%.0f", "p99"), cell("%.1f%%", "refused"), cell("%.1f%%", "unknown"),
		elections, first.formatRecovery(time.Duration(median("recovery"))),
		pair(int(median("gifts")), first.gifts.sent), pair(int(median("probes")), first.probes.sent),
		used("CPU"), used("MiB"), used("files"))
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
