package report

import (
	"cmp"
	"slices"
	"time"

	"tally/internal/launch/load"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

// kindRow has the outcomes of one kind of operation in one workload.
type kindRow struct {
	checker.KindStats
	// Latency is that of the served operations: ok and decided.
	Latency load.Latency
}

func summary(latencies []time.Duration) load.Latency {
	recorder := load.NewLatencies()
	for _, l := range latencies {
		recorder.Record(l)
	}
	return recorder.Summary()
}

// kindRows adds latencies to the statistics.
func kindRows(stats []checker.KindStats, h *history.History) []kindRow {
	type id struct {
		workload string
		kind     history.Kind
	}
	latencies := map[id][]time.Duration{}
	for i := range h.Operations {
		if o := &h.Operations[i]; checker.WasServed(o) {
			k := id{o.Op.Workload, o.Op.Kind}
			latencies[k] = append(latencies[k], o.Returned-o.Invoked)
		}
	}
	var rows []kindRow
	for _, s := range stats {
		rows = append(rows, kindRow{s, summary(latencies[id{s.Workload, s.Kind}])})
	}
	slices.SortStableFunc(rows, func(a, b kindRow) int { return cmp.Compare(a.Workload, b.Workload) })
	return rows
}
