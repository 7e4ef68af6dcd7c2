package archive

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// How long an answer of RefuseBootstrap is used, if the store has failed and if it has answered.
const (
	guardRetry  = 2 * time.Second
	guardPeriod = 30 * time.Second
)

// guard is the last answer of RefuseBootstrap.
type guard struct {
	refusal string
	until   time.Time
}

// RefuseBootstrap returns why empty nodes must not begin an empty cluster, or "". Nodes that have
// lost their disks would otherwise look healthy, and count from zero. One goroutine may call it.
func (w *Writer) RefuseBootstrap(ctx context.Context) string {
	if time.Now().Before(w.guard.until) {
		return w.guard.refusal
	}
	location := w.config.Location
	files, err := w.config.Store.List(ctx, "")
	w.guard = guard{until: time.Now().Add(guardPeriod)}
	if err != nil {
		w.guard.until = time.Now().Add(guardRetry)
		w.guard.refusal = fmt.Sprintf("cannot see whether %s has the archive of an earlier cluster (%v); correct the settings, or start without --backup-to", location, err)
	} else if names := seriesNames(files); len(names) > 0 {
		w.guard.refusal = fmt.Sprintf(`this node is empty, but %[1]s has the archive of an earlier cluster (%[2]s); `+
			`to get its data back, stop the nodes and run "tally restore %[1]s --node-id ID --data-dir DIR" on one of them, `+
			`or with --peers add --restore-from %[1]s; `+
			`to start anew, give --backup-to another prefix or directory`, location, strings.Join(names, ", "))
	}
	return w.guard.refusal
}
