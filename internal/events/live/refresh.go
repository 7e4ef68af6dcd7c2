package live

import (
	"maps"
	"time"

	"tally/counter"
)

type partSet map[*part]struct{}

// refresh reads the parts that are due, and appends the viewers to wake that are not in the queue yet.
func (e *Engine) refresh(now time.Time, queue []*Viewer) []*Viewer {
	e.mu.Lock()
	backend, asking := e.backend, e.asking
	e.asking = nil
	e.mu.Unlock()
	if backend == nil { // no viewer has joined yet
		return queue
	}
	unsentSince := now
	if len(queue) > 0 {
		unsentSince = queue[0].since
	}
	parts := e.update(backend, now, unsentSince, asking)
	if e.everyone.Swap(false) {
		asking = append(asking, e.allViewers()...)
	}
	choose := func(v *Viewer) {
		if !v.queued && v.sink != nil {
			v.queued, v.since, queue = true, now, append(queue, v)
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, v := range asking {
		choose(v)
	}
	// A viewer may have read another value in between, so it is woken even if the part's is the same.
	for p := range parts {
		for v := range p.viewers {
			choose(v)
		}
	}
	return queue
}

// update gives new values to the parts that need them, and returns those whose viewers must be woken.
//
// A quiet part must not overtake a busy one. Otherwise a viewer would see "round closed" while the score
// with the last gift still waits for its beat. So that score is read, too. Its other viewers are woken
// only on the beat, so that one query cannot multiply the messages of an audience.
func (e *Engine) update(backend Backend, now, unsentSince time.Time, asking []*Viewer) partSet {
	values := map[*part]*Value{}
	// First values can show any change, so they are read before takeDue looks for earlier ones.
	first := e.partsBelowFloor(asking)
	e.read(backend, first, values)
	due, sharedWait := e.topics.takeDue(backend, now, unsentSince)
	parts := e.partsOf(due)
	e.read(backend, parts, values)
	maps.Copy(parts, first)
	if sharedWait {
		e.read(backend, e.overtakenBy(parts), values)
	}

	e.values.Lock()
	defer e.values.Unlock()
	for p, value := range values {
		p.value = value
	}
	return parts
}

// overtakenBy returns the shared parts that wait for the beat, and are in a query with one of the parts.
func (e *Engine) overtakenBy(parts partSet) partSet {
	overtaken := partSet{}
	e.mu.Lock()
	defer e.mu.Unlock()
	for p := range parts {
		for v := range p.viewers {
			for _, other := range v.parts {
				if t := other.topics[0]; t.waiting && !t.personal {
					overtaken[other] = struct{}{}
				}
			}
		}
	}
	return overtaken
}

// partsBelowFloor returns the unchanged parts for which a viewer needs a first value.
func (e *Engine) partsBelowFloor(asking []*Viewer) partSet {
	parts := partSet{}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, v := range asking {
		if v.floor == 0 {
			continue
		}
		for _, p := range v.parts {
			if (p.value == nil || p.value.Revision < v.floor) && !e.topics.isDirty(p.topics[0]) {
				parts[p] = struct{}{}
			}
		}
	}
	return parts
}

func (e *Engine) partsOf(topics []*topic) partSet {
	parts := make(partSet, len(topics))
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, t := range topics {
		for p := range t.parts {
			parts[p] = struct{}{}
		}
	}
	return parts
}

// read adds the current values of parts to values. It locks the state for one part at a time.
func (e *Engine) read(backend Backend, parts partSet, values map[*part]*Value) {
	for p := range parts {
		e.reads.Inc()
		published := e.config.Published()
		reply, err := backend.Query(e.ctx, counter.Caller{}, p.read[:], true)
		if err != nil || reply.Revision < published { // the node applies its log again, after an older snapshot
			e.topics.mark(p.topics[0])
			continue
		}
		value := p.format.Value(&p.read[0], &reply.Results[0], reply.Revision)
		values[p] = value
		if value.Err != nil && value.Err.Code == counter.RankingNotReady { // it gets ready without a log entry
			e.topics.mark(p.topics[0])
		}
	}
}
