package logtime

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
)

const (
	// aheadMax is how far log time may be ahead of the clocks before it is reported. A smaller lead is
	// gone within two minutes, and clients may be that far ahead themselves.
	aheadMax = time.Minute
	// aheadLogInterval is the time between two warnings about the same lead.
	aheadLogInterval = 10 * time.Minute
)

// Ahead returns how far the time of the next command is ahead of the agreed time, or 0 if that is
// at most aheadMax. Only a leader can rely on the result, because it knows the clocks of a quorum.
func (c *Clock) Ahead(logTimeMs int64) time.Duration {
	const leadMaxMs = int64(1<<63-1) / int64(time.Millisecond)
	ahead := time.Duration(min(c.NowMs(logTimeMs)-c.AgreedMs(), leadMaxMs)) * time.Millisecond
	if ahead <= aheadMax {
		return 0
	}
	return ahead.Round(time.Second)
}

// AheadLog logs that log time is ahead of the clocks. It is not safe for concurrent use.
type AheadLog struct {
	Clock  *Clock
	Logger hclog.Logger

	warned time.Time // of the last warning; zero if log time has been right since
}

// Observe logs a warning at most once in aheadLogInterval, and a line when the clocks have caught up.
// Only a leader calls it.
func (l *AheadLog) Observe(logTimeMs int64) {
	switch ahead := l.Clock.Ahead(logTimeMs); {
	case l.warned.IsZero() && ahead == 0:
	case ahead == 0:
		l.warned = time.Time{}
		l.Logger.Info("log time is no longer ahead of the clocks")
	case l.warned.IsZero() || time.Since(l.warned) >= aheadLogInterval:
		l.warned = time.Now()
		l.Logger.Warn("log time is ahead of the clocks, so counters can expire early and new idempotency keys can be refused; "+
			"if the clocks are behind, correct them; if they are right, wait for twice the difference, or restore a new backup with --reset-time (docs/operating/backup.md#a-clock-was-ahead)",
			"ahead", ahead.String(), "clocks", counter.TimeText(l.Clock.AgreedMs()))
	}
}
