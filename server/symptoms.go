package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"tally/counter"
)

const (
	// corruptionShown is how long a node reports corruption that it has repaired.
	corruptionShown = time.Hour
	// skipShown is how long a node reports that a watcher has skipped events, or was late.
	skipShown = 30 * time.Second
	// A node is overloaded if it has refused requests in each of the last overloadPeriods. A
	// shorter surge needs no action.
	overloadPeriod  = 10 * time.Second
	overloadPeriods = 3
)

// addSymptom records what a metric says about the health of this node.
func addSymptom(symptoms *counter.Symptoms, name string, m *dto.Metric) {
	switch value := m.GetGauge().GetValue(); name {
	case "tally_http_watch_last_skip_time_seconds":
		symptoms.WatchersSkipped = time.Since(time.Unix(int64(value), 0)) < skipShown
	case "tally_http_watch_last_late_time_seconds", "tally_live_last_late_time_seconds":
		if time.Since(time.Unix(int64(value), 0)) < skipShown {
			symptoms.WatchersLate = true
		}
	case "tally_storage_corrupt":
		symptoms.Corrupt = value == 1
	case "tally_storage_last_corruption_time_seconds":
		if at := time.Unix(int64(value), 0); time.Since(at) < corruptionShown {
			symptoms.CorruptionTime = at.UTC()
		}
	case "tally_fsm_idempotency_early_eviction_age_seconds":
		symptoms.KeyAgeSeconds = value
	}
}

// overload measures whether admission control keeps refusing requests.
type overload struct {
	refused    atomic.Uint64 // in the last overloadPeriods, or 0 if one of them had no refusal
	memoryFull atomic.Bool   // in the last period
}

// rate returns counter.Symptoms.OverloadRate.
func (o *overload) rate() float64 {
	return float64(o.refused.Load()) / (overloadPeriods * overloadPeriod).Seconds()
}

// measure reads the metrics of admission control until ctx ends.
func (o *overload) measure(ctx context.Context, admission prometheus.Gatherer, logger hclog.Logger) {
	ticker := time.NewTicker(overloadPeriod)
	defer ticker.Stop()
	totals := []uint64{0} // at the end of each period, oldest first, since the last one without a refusal
	var earlierForMemory uint64
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		total, forMemory := refusals(admission)
		isFull := forMemory > earlierForMemory
		earlierForMemory = forMemory
		wasFull := o.memoryFull.Swap(isFull)
		if isFull && !wasFull {
			logger.Warn("refusing connections for lack of memory; raise the memory limit and restart the node, or add nodes")
		}
		if total == totals[len(totals)-1] {
			totals = nil
		}
		totals = append(totals, total)
		if len(totals) > overloadPeriods {
			o.refused.Store(total - totals[0])
			totals = totals[1:]
		} else {
			o.refused.Store(0)
		}
	}
}

func refusals(admission prometheus.Gatherer) (total, forMemory uint64) {
	families, _ := admission.Gather() // after an error, it returns the metrics that work
	for _, family := range families {
		if family.GetName() == "tally_admission_refused_total" {
			for _, m := range family.GetMetric() {
				count := uint64(m.GetCounter().GetValue())
				total += count
				if m.GetLabel()[0].GetValue() == "memory" {
					forMemory = count
				}
			}
		}
	}
	return total, forMemory
}
