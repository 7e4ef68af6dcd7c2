package cluster

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A compacted entry is normal, but Raft reports an unreadable entry with the same message.
func TestOnlyAnUnreadableEntryIsLoggedAsAnError(t *testing.T) {
	for cause, want := range map[error]string{raft.ErrLogNotFound: "[INFO]", io.ErrUnexpectedEOF: "[ERROR]"} {
		var log bytes.Buffer
		newRaftLogger(hclog.New(&hclog.LoggerOptions{Output: &log})).Error("failed to get log", "index", uint64(7), "error", cause)
		if !strings.Contains(log.String(), want) {
			t.Errorf("the error %q is logged as %q, want the level %s", cause, log.String(), want)
		}
	}
}
