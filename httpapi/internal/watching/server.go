// Package watching serves watches and live queries. It keeps what is sent apart from what carries it.
//
// A source (source.go) is what is sent: the events of a watch (events.go), or the results of a live
// query (results.go). A Call decodes a request, and starts its source.
//
// A carrier takes any source to the client: a long poll (poll.go), a stream (stream.go) if the
// client sends "Accept: text/event-stream", or a subscription of a WebSocket (socket*.go). Results
// need no goroutine on a connection that was taken from net/http (wire.go).
//
// A socket also carries requests, which it passes to the handler of the API (exchange.go).
package watching

import (
	"errors"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/httpapi/internal/encode"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/monitoring/metric"
)

// Server is what all watches of a node share. Set the exported fields, which httpapi.Config
// describes, and then call Init.
type Server struct {
	Service      *service.Service
	Interval     time.Duration
	ClusterID    func() string
	Authenticate func(http.Header) (identity.Principal, error)

	SocketRequests bool
	Handler        http.Handler // answers them; its writer is an *Exchange

	polls, streams, subscriptions watchMetrics
	sockets                       prometheus.Gauge
	dropped, skips                prometheus.Counter
	behind, lastSkip, lastLate    prometheus.Gauge
	encodingLocks                 [256]sync.Mutex // indexed by one byte of the hash of the user; see appendChangesInTurn
	buffers                       sync.Pool       // of *[]byte, for replies
	bodies                        sync.Pool       // of *decode.Body, for the messages of sockets
	routes                        routes
	subscribed                    atomic.Int64 // the number of subscriptions on all sockets
}

// watchMetrics are the metrics of one carrier.
type watchMetrics struct {
	open    prometheus.Gauge
	replies prometheus.Counter
}

// Init prepares the server, and adds its metrics to set.
func (s *Server) Init(set *metric.Set) {
	s.dropped = set.Counter("tally_http_streams_dropped_total", "Streams and sockets closed because the client did not read.")
	s.behind = set.Gauges("tally_http_watches_behind", "Watches of events that have a backlog, or have waited more than 250 ms for their turn.").WithLabelValues()
	s.skips = set.Counter("tally_http_watch_skips_total", "Backlogs that were replaced by a reset, because the node lacked the CPU time to keep up.")
	s.lastSkip = set.Gauges("tally_http_watch_last_skip_time_seconds", "When a watch last skipped its backlog, in Unix time.").WithLabelValues()
	s.lastLate = set.Gauges("tally_http_watch_last_late_time_seconds", "When a watch was last delayed by seconds, in Unix time.").WithLabelValues()
	s.sockets = set.Gauges("tally_http_sockets_open", "Open WebSockets.").WithLabelValues()
	s.bodies.New = func() any { return new(decode.Body) }
	s.buffers.New = func() any { return new([]byte) }
	open := set.Gauges("tally_http_watches_open", "Open long polls, streams and WebSocket subscriptions, by form (poll, stream or socket).", "form")
	replies := set.Counters("tally_http_watch_replies_total", "Responses with events or new values. Each such message of a stream counts as one response.", "form")
	for form, figures := range map[string]*watchMetrics{"poll": &s.polls, "stream": &s.streams, "socket": &s.subscriptions} {
		*figures = watchMetrics{open: open.WithLabelValues(form), replies: replies.WithLabelValues(form)}
	}
}

// takeBuffer returns an empty buffer for a reply. An idle watch holds no buffer.
func (s *Server) takeBuffer() *[]byte { return s.buffers.Get().(*[]byte) }

// putBuffer makes a buffer available again.
func (s *Server) putBuffer(buffer *[]byte) {
	if cap(*buffer) <= encode.BufferBytesMax {
		*buffer = (*buffer)[:0]
		s.buffers.Put(buffer)
	}
}

// deliver calls write, which waits until the client has read the data. Meanwhile large data counts
// towards the budgets of the node and of the caller. After an error the watch must end, and the client
// resumes from its last position.
func (s *Server) deliver(caller *service.Caller, data []byte, write func([]byte) error) error {
	if len(data) > encode.BufferBytesMax {
		share := service.ReplyCost(data)
		if refusal := s.Service.Replies.Take(caller, share); refusal != nil {
			return refusal
		}
		defer s.Service.Replies.Release(caller, share)
	}
	return write(data)
}

// countDropped counts a client that does not read, if that is the reason of a write's error.
func (s *Server) countDropped(err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, counter.Overloaded) {
		s.dropped.Inc()
	}
}
