package load

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// The histogram has a resolution of a microsecond and three significant digits, so
// percentiles are off by at most one in a thousand.
const (
	latencyUnit   = time.Microsecond
	latencyMax    = 10 * time.Minute
	latencyDigits = 3
)

// Latencies records latencies and returns their distribution. Its methods may be
// called concurrently.
type Latencies struct {
	mu        sync.Mutex
	histogram *hdrhistogram.Histogram // in latencyUnit
	max       time.Duration           // exact, also above latencyMax
}

// NewLatencies returns an empty recorder.
func NewLatencies() *Latencies {
	return &Latencies{histogram: hdrhistogram.New(1, int64(latencyMax/latencyUnit), latencyDigits)}
}

// Record adds a latency.
func (l *Latencies) Record(latency time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.max = max(l.max, latency)
	// It cannot fail: the value is within the range of the histogram.
	_ = l.histogram.RecordValue(int64(min(max(latency, latencyUnit), latencyMax) / latencyUnit))
}

// Latency summarises a distribution.
type Latency struct {
	Min  time.Duration `json:"minNs"`
	Mean time.Duration `json:"meanNs"`
	P50  time.Duration `json:"p50Ns"`
	P90  time.Duration `json:"p90Ns"`
	P99  time.Duration `json:"p99Ns"`
	P999 time.Duration `json:"p999Ns"`
	Max  time.Duration `json:"maxNs"`
}

// Summary returns the usual percentiles, all 0 if nothing was recorded.
func (l *Latencies) Summary() Latency {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Latency{
		Min:  time.Duration(l.histogram.Min()) * latencyUnit,
		Mean: time.Duration(l.histogram.Mean() * float64(latencyUnit)),
		P50:  l.percentile(50),
		P90:  l.percentile(90),
		P99:  l.percentile(99),
		P999: l.percentile(99.9),
		Max:  l.max,
	}
}

// percentile is called with mu held.
func (l *Latencies) percentile(p float64) time.Duration {
	return min(time.Duration(l.histogram.ValueAtPercentile(p))*latencyUnit, l.max)
}

// Percentile is a point of a distribution: this percentage of the requests took at
// most Latency.
type Percentile struct {
	Percentile float64       `json:"percentile"`
	Latency    time.Duration `json:"latencyNs"`
}

// Distribution returns points for a plot, nine for each additional "nine": 0% to
// 90%, 90% to 99%, and so on. It is nil if nothing was recorded.
func (l *Latencies) Distribution() (points []Percentile) {
	l.mu.Lock()
	defer l.mu.Unlock()
	count := float64(l.histogram.TotalCount())
	if count == 0 {
		return nil
	}
	// The variable above is the percentage of requests slower than the current percentile. Once
	// that is less than one request, only the maximum is left.
	for decade := 100.0; decade > 1e-4; decade /= 10 {
		for step := range 9 {
			above := decade * (1 - float64(step)/10)
			if count*above/100 < 1 {
				return append(points, Percentile{100, l.max})
			}
			points = append(points, Percentile{100 - above, l.percentile(100 - above)})
		}
	}
	return append(points, Percentile{100, l.max})
}
