package httpapi

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the metrics of this package.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	inFlight prometheus.Gauge
	polls    watchMetrics
	streams  watchMetrics
	dropped  prometheus.Counter
	backedUp prometheus.Gauge
}

// watchMetrics are the metrics of long polls or of streams.
type watchMetrics struct {
	open    prometheus.Gauge
	replies prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer, h *Handler) (*metrics, error) {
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
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tally_http_streams_dropped_total",
			Help: "Streams closed because the client did not read.",
		}),
		backedUp: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "tally_http_last_backup_time_seconds",
			Help: "When this node last sent a complete backup, as Unix time. 0 if it has not since its start. The client may have failed to save it.",
		}),
	}
	open := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "tally_http_watches_open", Help: "Open watches, by form (poll or stream)."}, []string{"form"})
	replies := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "tally_http_watch_replies_total", Help: "Replies with events, by form. A stream has many."}, []string{"form"})
	for form, figures := range map[string]*watchMetrics{"poll": &m.polls, "stream": &m.streams} {
		*figures = watchMetrics{open: open.WithLabelValues(form), replies: replies.WithLabelValues(form)}
	}
	bodies := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "tally_http_body_bytes",
		Help: "Bytes of bodies over 4 KiB whose requests are in progress.",
	}, func() float64 { return float64(h.bodies.Total()) })
	if registerer == nil {
		return m, nil
	}
	for _, collector := range []prometheus.Collector{m.requests, m.seconds, m.inFlight, open, replies, m.dropped, m.backedUp, bodies} {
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
