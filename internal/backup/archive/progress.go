package archive

import (
	"cmp"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"tally/counter"
)

const (
	// samplesMax limits the memory for a long outage. The age of later changes then gets less exact.
	samplesMax = 1024
	// warnPeriod is the time between two log lines about failures.
	warnPeriod = time.Minute
	// lossShown is how long the status reports a loss.
	lossShown = 24 * time.Hour
)

// progress is what a node knows about the archive, from its own uploads or from the leader. Every
// node measures the lag itself. So the lag also grows if leaders change, or lack the setting.
type progress struct {
	mu       sync.Mutex
	run      string // see claim.go; "" until it is known
	series   string
	archived uint64
	known    record // without the overdue entry
	promised uint64 // a revision that known.Series has had
	failures map[task]string
	warned   time.Time
	samples  []sample // of entries after archived, oldest first
}

// sample says when this node first saw that it had applied the entries up to index.
type sample struct {
	index uint64
	at    time.Time
}

// Status describes the archive. The lag is as exact as the time between two calls.
func (w *Writer) Status() counter.Archive {
	status := w.progress.status(w.config.Machine.AppliedIndex())
	status.IntervalSeconds = w.config.Interval.Seconds()
	return status
}

// Run returns the ID of the cluster's run, or "".
func (w *Writer) Run() string {
	w.progress.mu.Lock()
	defer w.progress.mu.Unlock()
	return w.progress.run
}

// Hear records what another member has said about the archive.
func (w *Writer) Hear(status counter.Archive, run string, leads bool) {
	p := &w.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if run != "" && (leads || p.run == "") {
		p.run = run
	}
	if leads {
		p.series, p.archived = status.Series, status.Revision
		p.failures = map[task]string{taskOpen: status.Error, taskMaintain: status.MaintenanceError}
	}
	if status.Revision > 0 && (leads || p.known.Series == "") {
		p.known.Series, p.promised = status.Series, status.Revision
	}
	if status.Loss != "" && status.LossTime.UnixMilli() > p.known.LossMs {
		p.known.Loss, p.known.LossMs = status.Loss, status.LossTime.UnixMilli()
	}
}

// resume begins with the record from before a restart, if that is about the same archive.
func (p *progress) resume(r record, location string) {
	if r.Location != location {
		r = record{Location: location}
	}
	if r.Series != "" {
		p.promised = 1
	}
	if r.Overdue > 0 {
		p.samples = []sample{{index: r.Overdue, at: time.UnixMilli(r.OverdueMs)}}
	}
	r.Overdue, r.OverdueMs = 0, 0
	p.known, p.failures = r, map[task]string{}
}

// toRecord returns what a restart must not forget. An upload is overdue after the given time.
func (p *progress) toRecord(overdue time.Duration) record {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.known
	if len(p.samples) > 0 && p.samples[0].index > p.archived && time.Since(p.samples[0].at) > overdue {
		r.Overdue, r.OverdueMs = p.samples[0].index, p.samples[0].at.UnixMilli()
	}
	return r
}

func (p *progress) status(applied uint64) counter.Archive {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.samples) == 0 || applied > p.samples[len(p.samples)-1].index {
		p.samples = append(p.samples, sample{index: applied, at: time.Now()})
	}
	p.samples = slices.DeleteFunc(p.samples, func(s sample) bool { return s.index <= p.archived })
	if len(p.samples) == samplesMax {
		for i := range samplesMax / 2 {
			p.samples[i] = sample{index: p.samples[2*i+1].index, at: p.samples[2*i].at}
		}
		p.samples = p.samples[:samplesMax/2]
	}
	status := counter.Archive{
		Series: p.series, Revision: p.archived, MaintenanceError: p.failures[taskMaintain],
		Error: cmp.Or(p.failures[taskOpen], p.failures[taskLog], p.failures[taskBase], p.failures[taskRead]),
	}
	if at := time.UnixMilli(p.known.LossMs); time.Since(at).Abs() < lossShown {
		status.Loss, status.LossTime = p.known.Loss, at.UTC()
	}
	if len(p.samples) > 0 {
		// Never 0, which would say that no change is missing.
		status.LagSeconds = float64(max(1, time.Since(p.samples[0].at).Milliseconds())) / 1000
	}
	return status
}

// ensureRun returns the ID of the run. It makes one up if no member has one.
func (p *progress) ensureRun() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.run == "" {
		p.run = rand.Text()
	}
	return p.run
}

// reach records the newest revision that can be restored.
func (p *progress) reach(series string, revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.series, p.archived, p.promised = series, revision, revision
	if revision > 0 {
		p.known.Series = series
	}
}

// retract says that nothing is known to be restorable. The series is still expected to return.
func (p *progress) retract() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.archived = 0
}

// expectation returns what a new leader should find in the store.
func (p *progress) expectation() (known record, revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known, p.promised
}

// expect replaces the expectation after a loss, so that the loss is reported once.
func (p *progress) expect(series string, revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.series, p.known.Series, p.archived, p.promised = series, series, revision, revision
}

func (p *progress) setMounted(mounted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known.Mounted = mounted
}

func (p *progress) lose(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known.Loss, p.known.LossMs = text, time.Now().UnixMilli()
}

// clearFailures forgets the failures of earlier uploads. That of the maintenance stays until a round
// succeeds, so that an election does not end its alert.
func (p *progress) clearFailures() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = map[task]string{taskMaintain: p.failures[taskMaintain]}
}

func (p *progress) succeed(what task) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.failures, what)
}

// fail records a failure, and reports whether it should be logged.
func (p *progress) fail(what task, text string) (warn bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures[what] = text
	if warn = time.Since(p.warned) >= warnPeriod; warn {
		p.warned = time.Now()
	}
	return warn
}
