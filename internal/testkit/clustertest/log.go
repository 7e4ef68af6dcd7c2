package clustertest

import (
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// logLines is how many log lines a failed test shows.
const logLines = 300

// logTail keeps the last lines of the nodes' log output, for tests that fail. It avoids t.Log,
// which must not be called after the test has ended.
type logTail struct {
	mu    sync.Mutex
	lines []string
}

func (l *logTail) logger(id string) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: id, Level: hclog.Info, Output: l, TimeFormat: "15:04:05.000"})
}

// Write implements io.Writer. hclog writes one line per call.
func (l *logTail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	if len(l.lines) > 2*logLines {
		l.lines = append([]string(nil), l.lines[logLines:]...)
	}
	return len(line), nil
}

func (l *logTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(0, len(l.lines)-logLines):], "")
}
