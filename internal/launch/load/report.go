package load

import (
	"context"
	"maps"
	"sync"
	"time"
)

// Report is the measurement of a run. Latencies are those of acknowledged requests,
// from when they were due (open loop) or sent (closed loop).
type Report struct {
	// Loop is "open" or "closed".
	Loop string `json:"loop"`
	// Rate is Config.Rate, 0 in a closed loop.
	Rate    float64 `json:"rate,omitempty"`
	Workers int     `json:"workers"`
	// StartedAt is when the measurement started, after the warm-up.
	StartedAt time.Time `json:"startedAt"`
	// Seconds is the duration of the measurement, without the drain.
	Seconds float64 `json:"seconds"`
	// Interrupted is set if the run ended early.
	Interrupted bool `json:"interrupted,omitempty"`

	Acknowledged uint64 `json:"acknowledged"`
	// PerSecond is the throughput until the last answer.
	PerSecond float64           `json:"perSecond"`
	Failed    uint64            `json:"failed"`
	Failures  map[string]uint64 `json:"failures"` // by Config.Classify
	// NotSent counts requests that became due but found no free worker before the drain ended. If
	// there are many, the rate exceeds the capacity, and the latencies look better than they are.
	NotSent uint64 `json:"notSent"`
	// Abandoned counts requests that were in flight when the run was interrupted.
	Abandoned uint64 `json:"abandoned,omitempty"`

	Latency     Latency      `json:"latency"`
	Percentiles []Percentile `json:"percentiles"`
}

func (r *run) report(ctx context.Context) Report {
	ended := time.Now()
	m := r.results
	m.mu.Lock()
	defer m.mu.Unlock()
	report := Report{
		Loop:         "closed",
		Rate:         r.config.Rate,
		Workers:      r.config.Workers,
		StartedAt:    r.measuredFrom,
		Seconds:      max(0, min(ended.Sub(r.measuredFrom), r.config.Duration).Seconds()),
		Interrupted:  ctx.Err() != nil,
		Acknowledged: m.acknowledged,
		Failed:       m.failed,
		Failures:     maps.Clone(m.failures),
		NotSent:      m.notSent,
		Abandoned:    m.abandoned,
		Latency:      m.latencies.Summary(),
		Percentiles:  m.latencies.Distribution(),
	}
	if r.config.Rate > 0 {
		report.Loop = "open"
	}
	if measured := ended.Sub(r.measuredFrom).Seconds(); measured > 0 {
		report.PerSecond = float64(m.acknowledged) / measured
	}
	return report
}

// results counts the outcomes of requests.
type results struct {
	classify  func(error) string
	latencies *Latencies // of acknowledged requests

	mu           sync.Mutex
	acknowledged uint64
	failures     map[string]uint64
	failed       uint64
	notSent      uint64
	abandoned    uint64
}

func newResults(classify func(error) string) *results {
	if classify == nil {
		classify = func(error) string { return "error" }
	}
	return &results{classify: classify, latencies: NewLatencies(), failures: make(map[string]uint64)}
}

func (r *results) add(latency time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failed++
		r.failures[r.classify(err)]++
		return
	}
	r.acknowledged++
	r.latencies.Record(latency)
}

func (r *results) addNotSent() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notSent++
}

func (r *results) addAbandoned() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.abandoned++
}

func (r *results) counts() (acknowledged, failed uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.acknowledged, r.failed
}
