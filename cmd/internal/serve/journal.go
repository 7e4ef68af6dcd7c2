package serve

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/hashicorp/go-hclog"
)

// prioritiesVariable turns on journalWriter. The packaged unit sets it. It is not a default, because
// the prefixes would stay in the text under a unit with SyslogLevelPrefix=no. It is not a setting,
// because errors in the settings need a priority too.
const prioritiesVariable = "TALLY_JOURNAL_PRIORITIES"

// writesToJournal reports whether priorities are wanted, and Stderr is connected to systemd's journal:
// see JOURNAL_STREAM in systemd.exec(5). That variable alone proves nothing, because a process with a
// redirected output inherits it too.
func (p *Program) writesToJournal() bool {
	file, ok := p.Stderr.(*os.File)
	stream := p.getenv("JOURNAL_STREAM")
	if !ok || stream == "" || p.getenv(prioritiesVariable) != "true" {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stream == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// ErrorOutput returns Stderr for the message with which the process ends. The journal stores that
// message as an error.
func (p *Program) ErrorOutput() io.Writer {
	if p.writesToJournal() {
		return journalWriter{p.Stderr}
	}
	return p.Stderr
}

// journalWriter puts a syslog priority in front of each line: see sd-daemon(3). The journal removes
// this prefix, so its readers get the same text or JSON as from any other output.
type journalWriter struct{ out io.Writer }

// Write writes lines that have no level as errors.
func (w journalWriter) Write(text []byte) (int, error) { return w.LevelWrite(hclog.Error, text) }

// LevelWrite implements hclog.LevelWriter.
func (w journalWriter) LevelWrite(level hclog.Level, text []byte) (int, error) {
	var prefixed []byte
	for line := range bytes.Lines(text) {
		prefixed = append(append(prefixed, priorityPrefix(level)...), line...)
	}
	if _, err := w.out.Write(prefixed); err != nil {
		return 0, err
	}
	return len(text), nil
}

func priorityPrefix(level hclog.Level) string {
	switch level {
	case hclog.Error:
		return "<3>"
	case hclog.Warn:
		return "<4>"
	case hclog.Debug, hclog.Trace:
		return "<7>"
	default:
		return "<6>"
	}
}
