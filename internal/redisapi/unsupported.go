package redisapi

import (
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/redisapi/internal/script"
)

// Clients choose the names of unknown commands. Those that are no commandName, or that come when the
// metric has seriesMax series, count as "other".
const seriesMax = 100

var commandName = regexp.MustCompile(`^[A-Z][A-Z._]{0,23}$`)

var unsupportedCodes = map[counter.Code]string{counter.TooManyCounters: "field", counter.InvalidKey: "field", counter.UnsupportedGroup: "key"}

// unsupported tells operators what Redis would have executed, because some clients hide errors.
type unsupported struct {
	total  *prometheus.CounterVec
	logger hclog.Logger
	mu     sync.Mutex
	series map[[2]string]bool
}

// Report makes the engine count and log the commands that Tally does not support. Call it once,
// before the engine is used.
func (e *Engine) Report(logger hclog.Logger, registerer prometheus.Registerer) error {
	total := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "tally_redis_unsupported_total", Help: "Redis commands that Tally does not support in this form."}, []string{"command", "reason"})
	total.WithLabelValues("other", "command")
	e.unsupported = unsupported{total: total, logger: logger, series: map[[2]string]bool{}}
	return registerer.Register(total)
}

// record counts the error of a command if it is about something unsupported. It logs no keys or values.
func (e *Engine) record(name string, err error) {
	u, reason := &e.unsupported, ""
	if refusal, ok := errors.AsType[*replyError](err); ok {
		reason = refusal.unsupported
	} else if refusal, ok := errors.AsType[*counter.Error](err); ok {
		reason = unsupportedCodes[refusal.Code]
	} else if _, ok := errors.AsType[script.LimitError](err); ok {
		reason = "limit"
	}
	if u.total == nil || reason == "" {
		return
	}
	labels := [2]string{strings.Clone(strings.ToUpper(name)), reason}
	u.mu.Lock()
	if e.commands[labels[0]] == nil && !u.series[labels] && (len(u.series) >= seriesMax || !commandName.MatchString(labels[0])) {
		labels[0] = "other"
	}
	first := !u.series[labels]
	u.series[labels] = true
	u.mu.Unlock()
	if u.total.WithLabelValues(labels[:]...).Inc(); first {
		u.logger.Warn("refused an unsupported Redis command; repeats are not logged, but counted in the metric tally_redis_unsupported_total", "command", labels[0], "reason", reason)
	}
}
