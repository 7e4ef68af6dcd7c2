package httpapi

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/service"
)

// metrics are the metrics of this package.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	inFlight prometheus.Gauge
	backedUp prometheus.Gauge
}

func newMetrics(registerer prometheus.Registerer, bodies *service.Budget, others []prometheus.Collector) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tally_http_requests_total",
			Help: "Requests answered, by route, method and status.",
		}, []string{"route", "method", "status"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "tally_http_request_seconds",
			Help:    "Time from the end of the request header to the end of the reply, without watches.",
			Buckets: []float64{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5},
		}, []string{"route"}),
		inFlight: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "tally_http_requests_in_flight",
			Help: "Requests in progress, without watches that wait for events.",
		}),
		backedUp: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "tally_http_last_backup_time_seconds",
			Help: "When this node last sent a complete backup, as Unix time. 0 if it has not since its start. The client may have failed to save it.",
		}),
	}
	bodyBytes := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "tally_http_body_bytes",
		Help: "Bytes of bodies over 4 KiB whose requests are in progress.",
	}, func() float64 { return float64(bodies.Total()) })
	if registerer == nil {
		return m, nil
	}
	for _, collector := range append(others, m.requests, m.seconds, m.inFlight, m.backedUp, bodyBytes) {
		if err := registerer.Register(collector); err != nil {
			return nil, err
		}
	}
	return m, nil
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
	if !rt.watches {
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
