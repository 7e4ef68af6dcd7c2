package archive

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"tally/fsm"
)

// The defaults of Config.
const (
	DefaultInterval = 10 * time.Second
	DefaultKeep     = 7 * 24 * time.Hour
)

const (
	// idlePause is how often an idle Writer looks at the node.
	idlePause = 100 * time.Millisecond
	// The pause after a failure doubles from retryMin. It is at most Config.Interval or retryMax.
	retryMin = 100 * time.Millisecond
	retryMax = 30 * time.Second
	// stopTimeout limits the last uploads, and stopAttempts how often each is tried.
	stopTimeout  = 5 * time.Second
	stopAttempts = 3
	// abandonTimeout is how long Close waits for a cancelled call. A file system may hang for ever.
	abandonTimeout = 1500 * time.Millisecond
	// moveTime is how long the restart of all nodes with another location may take.
	moveTime = time.Hour
)

// Node is the member of the cluster that runs a Writer.
type Node interface {
	// Leading reports whether this node has opened the newest term in its state. That stays true if
	// the node is cut off or closed. It is false while the node serves no clients around a restore.
	Leading() bool
	// CatchUp waits until the state has everything that was committed before the call.
	CatchUp(ctx context.Context) error
	// Now returns the cluster's time.
	Now() time.Time
}

// Log is the Raft log. The Writer reads only entries that the machine has applied.
type Log interface {
	GetLog(index uint64, entry *raft.Log) error
}

// Config configures a Writer. Every field except Registerer is required.
type Config struct {
	Store    Store
	Location string // of the store, for messages
	DataDir  string // of the node
	// RestoreFlags complete the command line that restores the archive on this node.
	RestoreFlags string
	// Interval is the longest time for which a change waits for its upload.
	Interval time.Duration
	// Keep is how far back a state can be restored.
	Keep time.Duration

	Machine    *fsm.Machine
	Log        Log
	Records    Records
	Logger     hclog.Logger
	Registerer prometheus.Registerer
}

// Writer writes the archive while its node leads. It only reads the log and the state, so a change
// never waits for it.
type Writer struct {
	config   Config
	node     Node
	metrics  *metrics
	progress progress
	guard    guard

	loaded    record                    // from before the start
	steady    time.Time                 // see earliestNowMs; only the maintainer uses it
	vanished  []Range                   // what the series had when its claim vanished; only run uses it
	moveEnd   time.Time                 // until then, a new location may be empty; only run uses it
	abandoned sync.Map                  // the names of series in which this node has found another history
	waitEnd   atomic.Pointer[time.Time] // when the wait after the last claim ends

	stopping chan struct{} // closed by Close
	done     chan struct{} // closed when the goroutines have returned
	cancel   context.CancelFunc
}

// NewWriter returns a Writer that does nothing until Start.
func NewWriter(config Config) (*Writer, error) {
	w := &Writer{config: config, stopping: make(chan struct{}), done: make(chan struct{})}
	w.loaded, w.steady = loadRecord(config.Records), time.Now()
	w.progress.resume(w.loaded, config.Location)
	var err error
	w.metrics, err = newMetrics(config.Registerer, w)
	return w, err
}

// Start starts the goroutines that Close ends.
func (w *Writer) Start(node Node) {
	ctx, cancel := context.WithCancel(context.Background())
	w.node, w.cancel = node, cancel
	go func() {
		defer close(w.done)
		var recording sync.WaitGroup
		recording.Go(func() { w.keepRecord(ctx, w.loaded) })
		w.run(ctx)
		recording.Wait()
	}()
}

// Close uploads the rest if the node leads. Call it after Raft has ended, while the log is open. It
// gives up after stopTimeout, or when ctx ends.
func (w *Writer) Close(ctx context.Context) {
	if ctx.Err() == nil {
		close(w.stopping)
	}
	w.awaitDone(ctx, stopTimeout)
	if end := w.waitEnd.Load(); end != nil { // the wait after a claim does not count
		w.awaitDone(ctx, time.Until(*end)+stopTimeout)
	}
	w.cancel()
	w.awaitDone(context.WithoutCancel(ctx), abandonTimeout)
	if archived, applied := w.Status().Revision, w.config.Machine.AppliedIndex(); w.node.Leading() && archived < applied {
		w.config.Logger.Warn("stopping with changes that are not in the archive; the next leader uploads them", "archived", archived, "applied", applied)
	}
}

func (w *Writer) awaitDone(ctx context.Context, limit time.Duration) {
	select {
	case <-w.done:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

func (w *Writer) isStopping() bool {
	select {
	case <-w.stopping:
		return true
	default:
		return false
	}
}

// errDeposed ends the work of a leader. Its successor continues from what the store has.
var errDeposed = errors.New("another node leads")

func endsTenure(err error) bool { return errors.Is(err, errTaken) || errors.Is(err, errDeposed) }

func (w *Writer) run(ctx context.Context) {
	// A new location is a first start, even if this node hears of the series in the old one.
	if w.loaded.Location != "" && w.loaded.Location != w.config.Location {
		w.moveEnd = time.Now().Add(moveTime)
		w.report(taskOpen, w.createDirectory(ctx))
	}
	for ctx.Err() == nil {
		last := w.isStopping()
		if w.node.Leading() {
			err := w.lead(ctx)
			if err == nil {
				return // everything is uploaded
			}
			if !errors.Is(err, errDeposed) && ctx.Err() == nil {
				w.config.Logger.Info("continuous backup was interrupted; reading the archive again to find where to continue", "reason", err)
				w.pause(ctx, time.Second)
			}
		} else {
			w.vanished = nil // another leader prunes
		}
		if last {
			return
		}
		w.pause(ctx, idlePause)
	}
}

// pause waits until the time has passed, ctx ends, or the Writer stops.
func (w *Writer) pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-w.stopping:
	}
}

// sleep waits, and reports whether ctx has not ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// retry calls try until it succeeds, so that no upload is ever skipped. It gives up if this node is
// no longer responsible, or stops.
func (w *Writer) retry(ctx context.Context, what task, try func() error) error {
	pause, left := retryMin, stopAttempts
	for {
		err := try()
		switch {
		case err == nil:
			w.report(what, nil)
			return nil
		case endsTenure(err):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case !w.node.Leading():
			return errDeposed
		}
		w.report(what, err)
		if w.isStopping() {
			if left--; left == 0 {
				return err
			}
		}
		w.pause(ctx, pause)
		pause = min(2*pause, max(retryMin, w.config.Interval), retryMax)
	}
}

// A task is work that can fail. Its text follows "cannot".
type task string

const (
	taskOpen     task = "open the archive"
	taskLog      task = "upload changes to the archive"
	taskBase     task = "upload a base backup"
	taskRead     task = "read the archive"
	taskMaintain task = "verify or prune the archive"
)

// report counts a failure, and shows it in the status until the task succeeds. It logs one a minute.
func (w *Writer) report(what task, err error) {
	if err == nil {
		w.progress.succeed(what)
		return
	}
	w.metrics.failures.Inc()
	text := "cannot " + string(what)
	if w.progress.fail(what, text+": "+err.Error()) {
		w.config.Logger.Warn(text+"; trying again", "archive", w.config.Location, "error", err)
	}
}

// reportLoss shows in the status that the archive lacks something that it should have.
func (w *Writer) reportLoss(text string) {
	w.progress.lose(text)
	w.config.Logger.Warn(text, "archive", w.config.Location)
}
