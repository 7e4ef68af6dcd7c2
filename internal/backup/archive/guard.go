package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tally/internal/backup/objstore"
	"tally/internal/encoding/hint"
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
	location, previous := w.config.Location, w.guard.refusal
	files, err := w.config.Store.List(ctx, "")
	names, restorable := seriesNames(files), false
	if err == nil {
		restorable, err = hasObjects(ctx, w.config.Store, names)
	}
	w.guard = guard{until: time.Now().Add(guardPeriod)}
	if err != nil {
		w.guard.until = time.Now().Add(guardRetry)
		w.guard.refusal = fmt.Sprintf("cannot see whether %s has the archive of an earlier cluster (%v); correct the settings, or start without --backup-to", location, err)
	} else if restorable {
		const text = `this node is empty, but %[1]s has the archive of an earlier cluster (%[2]s); ` +
			`to get its data back, stop the nodes and on this one run %[3]s, ` +
			`or with --peers add --restore-from %[1]s; ` +
			`to start anew, give --backup-to another prefix or directory`
		series := strings.Join(names, ", ")
		w.guard.refusal = fmt.Sprintf(text, location, series, "the command in this node's log")
		if w.guard.refusal != previous { // probes see the refusal, so only the log names the data directory
			w.config.Logger.Warn(fmt.Sprintf(text, location, series, w.restoreAdvice(names)))
		}
	} else if len(names) > 0 {
		w.guard.refusal = fmt.Sprintf(`this node is empty, and %s has the folders of an earlier cluster (%s), but no backup in them; `+
			`if a versioned bucket still has the deleted objects, remove their delete markers; `+
			`to start anew, give --backup-to another prefix or directory`, location, strings.Join(names, ", "))
	}
	return w.guard.refusal
}

// restoreAdvice returns the command that restores the archive on an empty disk, which does not show what to
// replace. Each series is named after a cluster that has used this archive, so the command names them all.
func (w *Writer) restoreAdvice(series []string) string {
	var ids []string
	for _, name := range series {
		ids = append(ids, fmt.Sprintf("%.8s", name))
	}
	location := w.config.Location
	flags := fmt.Sprintf("--replace=%s %s", strings.Join(slices.Compact(ids), ","), w.config.RestoreFlags)
	if len(series) > 1 {
		return fmt.Sprintf(`"tally restore %s/SERIES %s" for the series that you want`, hint.ShellWord(strings.TrimSuffix(location, "/")), flags)
	}
	return fmt.Sprintf(`"tally restore %s %s"`, hint.ShellWord(location), flags)
}

// hasObjects reports whether any of the folders has an object. Some services keep listing a folder
// after all its objects were deleted.
func hasObjects(ctx context.Context, store Store, folders []string) (found bool, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for _, folder := range folders {
		err := objstore.WalkNames(ctx, store, folder, func(name string) {
			if IsObject(name) {
				found = true
				stop() // a series can have hundreds of pages
			}
		})
		if found {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
	return false, nil
}
