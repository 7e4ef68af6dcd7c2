package serve

import (
	"bytes"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// newLogger returns the node's logger, which writes to lines. Reports of dropped lines
// are written directly to out.
func newLogger(s settings, out io.Writer, lines *logWriter) hclog.Logger {
	options := hclog.LoggerOptions{
		Name:       "tally",
		Level:      hclog.LevelFromString(s.LogLevel),
		JSONFormat: s.LogFormat == logFormatJSON || s.LogFormat == logFormatAuto && !isTerminal(out),
		TimeFormat: "2006-01-02T15:04:05.000Z07:00",
	}
	direct, queued := out, io.Writer(lines)
	if s.logsToJournal {
		direct, queued = journalWriter{direct}, journalWriter{queued}
	}
	options.Output = direct
	lines.dropsLogger = hclog.New(&options)
	options.Output = queued
	return hclog.New(&options)
}

func isTerminal(out io.Writer) bool {
	file, ok := out.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// logLinesMax is how many lines are queued for a slow output before lines are dropped.
const logLinesMax = 8192

// logWriter is a log output that never blocks. Raft writes log lines from the
// goroutine that answers heartbeats, so a blocked terminal or a full pipe would
// otherwise stop the node. When the queue is full, lines are dropped and counted.
//
// Its goroutine lives as long as the process.
type logWriter struct {
	queue       chan logItem
	dropped     atomic.Uint64
	dropsLogger hclog.Logger // reports dropped lines; nil reports none
}

// logItem is either a line to write or a flush request. For a flush, line is nil, and written is
// closed once all earlier lines are written.
type logItem struct {
	line    []byte
	written chan struct{}
}

func newLogWriter(out io.Writer) *logWriter {
	w := &logWriter{queue: make(chan logItem, logLinesMax)}
	go w.run(out)
	return w
}

// Write queues one line. It never fails and never blocks.
func (w *logWriter) Write(line []byte) (int, error) {
	select {
	case w.queue <- logItem{line: bytes.Clone(line)}:
	default:
		w.dropped.Add(1)
	}
	return len(line), nil
}

// Flush waits until all queued lines are written, or until the timeout.
func (w *logWriter) Flush(timeout time.Duration) {
	deadline := time.After(timeout)
	written := make(chan struct{})
	select {
	case w.queue <- logItem{written: written}:
	case <-deadline:
		return
	}
	select {
	case <-written:
	case <-deadline:
	}
}

// Dropped returns how many lines have been dropped.
func (w *logWriter) Dropped() uint64 { return w.dropped.Load() }

func (w *logWriter) run(out io.Writer) {
	var reported uint64
	for item := range w.queue {
		if item.written != nil {
			close(item.written)
			continue
		}
		_, _ = out.Write(item.line) // there is nowhere to report a failure
		if dropped := w.Dropped(); dropped != reported && w.dropsLogger != nil {
			w.dropsLogger.Warn("log lines dropped because the output is too slow; check the program or disk that receives the log, such as journald", "lines", dropped-reported)
			reported = dropped
		}
	}
}
