package cluster

import (
	"sync"
	"time"

	"tally/peer"
)

// refusalTTL is how long a refusal is reported after it was received. A running member repeats
// its refusal about once a second, or more often.
const refusalTTL = 5 * time.Second

// progress is a status message for operators. It explains what a node that has not joined a cluster
// is waiting for.
type progress struct {
	mu        sync.Mutex
	text      string
	refusal   string // latest refusal from a node that dialed this one
	refusedAt time.Time
}

func (p *progress) set(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.text = text
}

// refused records a refusal from a node that dialed this one. This happens when this node has lost
// its disk and its former cluster still contacts it. The refusal is not fatal: the former cluster
// may be abandoned, and this node may be bootstrapping a new one.
func (p *progress) refused(refusal *peer.RefusedError) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusal, p.refusedAt = refusal.Error(), time.Now()
}

func (p *progress) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refusal != "" && time.Since(p.refusedAt) < refusalTTL {
		return p.refusal
	}
	return p.text
}
