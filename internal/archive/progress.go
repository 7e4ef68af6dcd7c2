package archive

import (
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
)

// progress is what a node knows about the archive, from its own uploads or from the leader. Every
// node measures the lag itself. So the lag also grows if leaders change, or lack the setting.
type progress struct {
	mu       sync.Mutex
	run      string // see attach.go; "" until it is known
	series   string
	archived uint64
	failure  string
	warned   time.Time
	samples  []sample // of entries after archived, oldest first
}

// sample says when this node first saw that it had applied the entries up to index.
type sample struct {
	index uint64
	at    time.Time
}

// Status describes the archive. The lag is as exact as the time between two calls.
func (w *Writer) Status() counter.Archive { return w.progress.status(w.config.Machine.AppliedIndex()) }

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
		p.series, p.archived, p.failure = status.Series, status.Revision, status.Error
	}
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
	status := counter.Archive{Series: p.series, Revision: p.archived, Error: p.failure}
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
	p.series, p.archived, p.failure = series, revision, ""
}

// fail records a failure, and reports whether it should be logged.
func (p *progress) fail(text string) (warn bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failure = text
	if warn = time.Since(p.warned) >= warnPeriod; warn {
		p.warned = time.Now()
	}
	return warn
}
