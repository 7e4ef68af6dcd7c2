package httpapi

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/access/service"
	"tally/internal/monitoring/metric"
)

// metrics are the metrics of this package.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	changes  *prometheus.CounterVec
	inFlight prometheus.Gauge
	backedUp prometheus.Gauge
}

func newMetrics(set *metric.Set, bodies *service.Budget) *metrics {
	set.GaugeFunc("tally_http_body_bytes", "Bytes of bodies over 4 KiB whose requests are in progress.", func() float64 { return float64(bodies.Total()) })
	return &metrics{
		requests: set.Counters("tally_http_requests_total", "Requests answered, by route, method and status.", "route", "method", "status"),
		seconds:  set.Histograms("tally_http_request_seconds", "Time from the end of the request header to the end of the response, not counting watches.", []float64{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5}, "route"),
		changes:  set.Counters("tally_http_bulk_changes_total", "Changes in bulk requests, by the status that each would have had alone.", "status"),
		inFlight: set.Gauges("tally_http_requests_in_flight", "Requests in progress, not counting watches that wait for events.").WithLabelValues(),
		backedUp: set.Gauges("tally_http_last_backup_time_seconds", "When this node last sent a complete backup for any command, as Unix time, or 0 if it has sent none since it started. The client may have failed to save the backup.").WithLabelValues(),
	}
}

func (m *metrics) countChanges(status, count int) {
	m.changes.WithLabelValues(strconv.Itoa(status)).Add(float64(count))
}

// routeMetrics are the metrics of one route.
type routeMetrics struct {
	requests *prometheus.CounterVec    // by method and status
	method   string                    // of the route
	ok       func() prometheus.Counter // cached counter for the common case: method and status 200
	seconds  prometheus.Observer       // nil for watches, because they wait for events
}

func (m *metrics) route(rt *route) routeMetrics {
	requests := m.requests.MustCurryWith(prometheus.Labels{"route": rt.name})
	found := routeMetrics{
		requests: requests,
		method:   rt.method,
		ok:       sync.OnceValue(func() prometheus.Counter { return requests.WithLabelValues(rt.method, "200") }),
	}
	if rt.isTimed() {
		found.seconds = m.seconds.WithLabelValues(rt.name)
	}
	return found
}

func (m routeMetrics) observe(method string, status int, took time.Duration) {
	if m.seconds != nil {
		m.seconds.Observe(took.Seconds())
	}
	if status == http.StatusOK && method == m.method {
		m.ok().Inc()
		return
	}
	m.requests.WithLabelValues(knownMethod(method), strconv.Itoa(status)).Inc()
}

// knownMethod returns "other" for unrecognized methods, so that clients cannot create time series.
func knownMethod(method string) string {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions:
		return method
	}
	return "other"
}
