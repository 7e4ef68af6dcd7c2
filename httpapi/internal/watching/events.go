package watching

import (
	"context"
	"time"

	"tally/counter"
	"tally/internal/access/service"
	"tally/internal/events/live"
	"tally/internal/events/watch"
)

// events is the source of a watch. There can be many thousands of watches, so each holds as little as
// possible while it waits.
type events struct {
	server *Server
	sleeper
	watcher *service.Watch
	batch   watch.Batch // the newest events, not yet sent
	format  watchFormat
	quoted  bool // values as strings
	pacer   *Pacer

	waited time.Duration // for all turns since it last had no backlog
	behind bool          // it has waited long, or has more events than one batch
}

// newEvents returns the source of a watcher. ctx ends when the client disconnects.
func (s *Server) newEvents(ctx context.Context, watcher *service.Watch, format watchFormat, quoted bool) *events {
	format.epochs = s.Service
	return &events{server: s, gone: ctx.Done(), watcher: watcher, format: format, quoted: quoted, pacer: new(Pacer)}
}

// fetchFirst fetches the events that are already available when the watch starts.
func (w *events) fetchFirst(ctx context.Context) (err *counter.Error) {
	if !w.beginTurn() {
		return disconnected()
	}
	if w.batch, err = w.watcher.First(ctx); w.clusterBecameKnown() {
		return clusterUnknown()
	}
	return err
}

// clusterBecameKnown reports whether the watch began before the node knew its cluster, which it knows
// now. The client must then resume, to get cursors that name the cluster.
func (w *events) clusterBecameKnown() bool {
	return w.format.cluster == 0 && w.server.clusterTag() != 0
}

func (w *events) caller() *service.Caller { return &w.watcher.Caller }

func (w *events) refusal() *counter.Error { return w.watcher.Refusal() }

func (w *events) wait(until time.Time) bool {
	w.watcher.EndTurn()
	woken, connected := w.sleep(w.watcher.Ready(), until)
	if !woken {
		w.waited = 0
		return connected
	}
	return w.beginTurn()
}

// beginTurn waits until the watch may fetch and send. The turn lasts until the next wait, or until close.
// It returns false if the client disconnects.
func (w *events) beginTurn() bool {
	if !w.keepPace() {
		return false
	}
	arrived := time.Now()
	skipped := w.watcher.BeginTurn(w.gone)
	if !w.batch.More {
		w.waited = 0
	}
	w.waited += time.Since(arrived)
	if w.waited >= live.LateAfter {
		w.server.lastLate.SetToCurrentTime()
	}
	if skipped {
		w.server.skips.Inc()
		w.server.lastSkip.SetToCurrentTime()
	}
	select {
	case <-w.gone:
		return false
	default:
		return true
	}
}

// behindAfter is the wait for a turn from which a watch counts as behind.
const behindAfter = 250 * time.Millisecond

// setBehind keeps the metric of the watches that are behind.
func (w *events) setBehind(behind bool) {
	if behind && !w.behind {
		w.server.behind.Inc()
	} else if w.behind && !behind {
		w.server.behind.Dec()
	}
	w.behind = behind
}

// fetch leaves the position unchanged if it fails.
func (w *events) fetch(progress bool) *counter.Error {
	if err := w.refusal(); err != nil {
		w.watcher.EndTurn()
		return err
	}
	batch, err := w.watcher.Poll()
	w.setBehind(w.waited > behindAfter || batch.More)
	switch {
	case w.clusterBecameKnown():
		return clusterUnknown()
	case err != nil:
		return resumable(w.server.Service.Classify(w.caller(), err))
	case progress && batch.Position > w.server.Service.Published():
		// The position may be from another cluster. Resuming checks that.
		return counter.Errorf(counter.Overloaded, "this node has not reached the position of the watch; resume it")
	}
	if w.batch = batch; len(batch.Changes) == 0 && !batch.More && !progress {
		w.countPoll()
	}
	return nil
}

// resumable makes an error temporary. The client then resumes, and learns what is still possible.
func resumable(err *counter.Error) *counter.Error {
	if service.IsTemporary(err) {
		return err
	}
	return counter.Errorf(counter.Overloaded, "the watch cannot continue as it is (%s); resume it", err.Code)
}

func (w *events) hasNews() bool { return len(w.batch.Changes) > 0 }

func (w *events) appendReply(out []byte) []byte {
	changes, position := w.format.page(&w.batch)
	out = w.appendData(out, changes, position)
	if w.hasNews() {
		w.sent()
	}
	return out
}

func (w *events) appendMessage(out []byte, f framing) []byte {
	h, start := head{event: progressEvent, format: &w.format, revision: w.batch.Position}, len(out)
	var changes []watch.Change
	if w.hasNews() {
		h.event = ""
		changes, h.revision = w.format.message(&w.batch)
		if w.batch.Changes = w.batch.Changes[len(changes):]; !w.hasNews() {
			w.sent()
		}
	}
	return f.end(w.appendData(f.begin(out, h), changes, h.revision), start)
}

// sent frees the events while the client reads, and tells the pacer. It does not count a batch if
// more events are waiting, so that a client receives its backlog as fast as it reads.
func (w *events) sent() {
	if w.batch.Changes = nil; !w.batch.More {
		w.countPoll()
	}
}

// hasUnsentProgress holds while the history is searched, so that the client need not search it again.
func (w *events) hasUnsentProgress() bool { return w.batch.More }

func (w *events) close() {
	w.setBehind(false)
	w.stopTimer()
	w.watcher.Close()
}

// keepPace waits until the pacer allows the next reply. It returns false if the
// client disconnects meanwhile.
func (w *events) keepPace() bool {
	delay := untilExpiry(w.caller(), w.pacer.delay(time.Now(), w.server.Interval))
	if delay <= 0 {
		return true
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-w.gone:
		return false
	}
}

// countPoll tells the pacer about a poll. A poll without events counts like a reply: every change
// wakes the watchers of a prefix, even if it affects none of their groups.
func (w *events) countPoll() {
	w.pacer.replied(time.Now(), w.server.Interval)
}
