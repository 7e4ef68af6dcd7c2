package timeline

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"tally/internal/encoding/wire"
	"tally/internal/events/packed"
)

const (
	// shortestEvery is how often a read is for the job that is closest to its end.
	shortestEvery = 4
	// gatherTime is how long after its start a sweep goes back for new jobs.
	gatherTime = 2 * time.Second
)

// A pass moves jobs through the history, and lets them share its reads.
type pass struct {
	history History
	yield   func() // pauses for the work since its last call
	jobs    []*job // oldest first
	byGroup map[string][]*job
	reads   int
	swept   time.Time // when the current sweep began
}

func (p *pass) add(jobs []*job) {
	if p.byGroup == nil {
		p.byGroup = map[string][]*job{}
	}
	p.jobs = append(p.jobs, jobs...)
	for _, j := range jobs {
		p.byGroup[j.Current.Group] = append(p.byGroup[j.Current.Group], j)
	}
}

// end removes the jobs for which ends is true, and gives them err.
func (p *pass) end(err error, ends func(*job) bool) {
	p.jobs = slices.DeleteFunc(p.jobs, func(j *job) bool {
		if !ends(j) {
			return false
		}
		group := j.Current.Group
		if p.byGroup[group] = slices.DeleteFunc(p.byGroup[group], func(other *job) bool { return other == j }); len(p.byGroup[group]) == 0 {
			delete(p.byGroup, group)
		}
		j.done <- err
		return true
	})
}

func (p *pass) fail(err error) { p.end(err, func(*job) bool { return true }) }

// advance makes one read, and ends the jobs that it completes or fails.
func (p *pass) advance() {
	if p.end(errAbandoned, func(j *job) bool { return j.ctx.Err() != nil }); len(p.jobs) == 0 {
		return
	}
	from := p.choose().position
	at := packed.Block{Revision: from}
	var corrupt error
	err := p.history.Scan(from, func(b packed.Block) {
		p.yield() // with many jobs for one group, a whole read is too long a burst
		corrupt = cmp.Or(corrupt, p.feed(from, b))
		at = b
	})
	switch {
	case corrupt != nil:
		p.fail(fmt.Errorf("cannot decode the history after revision %d: %w", from, corrupt))
	case at.Revision == from: // without an error, this is the end of the history
		p.end(err, func(j *job) bool { return j.position == from })
	default:
		p.end(nil, func(j *job) bool {
			if j.position < from || j.position >= at.Revision {
				return false
			}
			j.position = at.Revision
			return j.position >= j.last || j.isComplete(at.TimeMs)
		})
	}
}

// errAbandoned is for a job whose request has ended. It reaches a caller only in a race with that end.
var errAbandoned = retryLater("this node could not read its history in time; choose a later since, or try another node")

// choose returns the job for which the next read is made.
func (p *pass) choose() *job {
	if p.reads++; p.reads%shortestEvery == 0 {
		return slices.MinFunc(p.jobs, func(a, b *job) int { return cmp.Compare(a.last-a.position, b.last-b.position) })
	}
	if !p.isInSweep(p.jobs[0]) {
		p.swept = time.Now()
	}
	last := p.jobs[0]
	for _, j := range p.jobs {
		if j.position < last.position && p.isInSweep(j) {
			last = j
		}
	}
	return last
}

func (p *pass) isInSweep(j *job) bool { return j.arrived.Before(p.swept.Add(gatherTime)) }

// longestWait returns the age of the oldest job.
func (p *pass) longestWait() time.Duration {
	if len(p.jobs) == 0 {
		return 0
	}
	return time.Since(p.jobs[0].arrived)
}

// feed adds the events of a block to the jobs that lack no event up to the revision from.
func (p *pass) feed(from uint64, b packed.Block) error {
	if !p.mayConcern(b) {
		return nil
	}
	var e packed.View
	var jobs []*job
	r := wire.Reader[[]byte]{Data: b.Events}
	for r.Remaining() > 0 {
		if e.Next(&r) {
			jobs = p.byGroup[string(e.Group)]
		}
		for _, j := range jobs {
			if j.position >= from && j.position < e.Revision && e.Revision <= j.last {
				j.add(&e)
			}
		}
	}
	return r.Err
}

// searchedGroupsMax is the number of groups up to which a search for their IDs is faster than decoding.
const searchedGroupsMax = 4

// mayConcern reports false only if the block has no event of any job's group. A block spells out the
// ID of each group that it has.
func (p *pass) mayConcern(b packed.Block) bool {
	if len(p.byGroup) > searchedGroupsMax {
		return true
	}
	for group := range p.byGroup {
		if bytes.Contains(b.Events, []byte(group)) {
			return true
		}
	}
	return false
}
