package live

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tally/counter"
	"tally/internal/state/query"
)

// subject says which changes a topic is about: those of a ranking of groups, of the groups of a
// parent, or else of a group.
type subject struct {
	ranking, group string
	parent         string // a prefix that ends with a separator
	declaration    bool   // only the declaration of the ranking
	key            string // only this counter of the group, unless ""
	user           string // only the contributions of this user, unless ""
	hold           string // only this hold, unless ""
	personal       bool   // the pace is personalInterval
}

// isPolled reports whether the parts are read every personalInterval. Events do not show all changes
// of a hold: a renewal has none.
func (s subject) isPolled() bool { return s.hold != "" && s.personal }

// subjectsOf returns the subjects of the changes that can affect a part.
func subjectsOf(p *query.Part) []subject {
	if p.Kind == query.Hold {
		return []subject{{group: p.Group, hold: p.Hold}, {group: p.Group, hold: p.Hold, personal: true}}
	}
	if p.Page.Prefix != "" { // with the ranking's stamp, one vote would wake the viewers of all parents
		personal, _ := p.Personal()
		return []subject{{parent: p.Page.Prefix, personal: personal}, {ranking: p.Ranking, declaration: true}}
	}
	s := subject{ranking: p.Ranking, group: p.Group, key: p.Key}
	if len(p.Keys) == 1 {
		s.key = p.Keys[0]
	}
	var user string
	if s.personal, user = p.Personal(); user == "" {
		return []subject{s}
	}
	return []subject{s, {group: p.Group, user: user}}
}

// A topic has the parts with one subject, and paces their reads.
type topic struct {
	subject
	parts map[*part]struct{} // guarded by Engine.mu

	dirty bool // it has changed since its parts were read; guarded by topics.mu

	// Only rounds use these.
	waiting bool      // it has changed, and waits for a beat
	read    time.Time // when its parts were read
}

// topics finds the topics that have changed. Publish waits for its lock, so nobody holds that for a
// time that depends on the number of viewers, except after a snapshot.
type topics struct {
	watched atomic.Bool // there are topics

	mu       sync.Mutex
	all      map[subject]*topic
	groups   map[string]int // how many topics each group has
	rankings map[string]int // the same for rankings
	parents  map[string]int // and for parents
	stamps   query.Stamps   // as markRankingsLocked saw them
	dirty    []*topic
	beat     time.Time // of the last round that read the waiting topics
}

func (s *topics) init() {
	s.all = map[subject]*topic{}
	s.groups, s.rankings, s.parents = map[string]int{}, map[string]int{}, map[string]int{}
}

// add adds a part to the topic of a subject. The caller holds Engine.mu.
func (s *topics) add(about subject, p *part) *topic {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.all[about]
	if t == nil {
		t = &topic{subject: about, parts: map[*part]struct{}{}}
		s.all[about] = t
		s.countLocked(t, 1)
		if about.isPolled() {
			s.markLocked(t)
		}
	}
	t.parts[p] = struct{}{}
	return t
}

// remove removes a part from a topic, which ends with its last part. The caller holds Engine.mu.
func (s *topics) remove(t *topic, p *part) {
	if delete(t.parts, p); len(t.parts) > 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, t.subject)
	s.countLocked(t, -1)
}

func (s *topics) countLocked(t *topic, by int) {
	counts, name := s.groups, t.group
	switch {
	case t.ranking != "":
		counts, name = s.rankings, t.ranking
	case t.parent != "":
		counts, name = s.parents, t.parent
	}
	if counts[name] += by; counts[name] == 0 {
		delete(counts, name)
	}
	s.watched.Store(len(s.all) > 0)
}

// publish marks the topics of events, and reports whether a round is needed.
func (s *topics) publish(events []counter.Event) bool {
	if !s.watched.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.dirty)
	for i := range events {
		e := &events[i]
		if len(s.parents) > 0 && e.Kind != counter.Once {
			s.markParentsLocked(e.Group)
		}
		if s.groups[e.Group] == 0 || e.Kind == counter.Once {
			continue
		}
		s.markBothLocked(subject{group: e.Group})
		s.markBothLocked(subject{group: e.Group, key: e.Key})
		if e.Hold != "" {
			s.markLocked(s.all[subject{group: e.Group, hold: e.Hold}])
		}
		if e.Contributor != "" {
			s.markLocked(s.all[subject{group: e.Group, user: e.Contributor}])
		}
	}
	return len(s.dirty) > before || len(s.rankings) > 0 // a ranking also changes without events
}

// markParentsLocked marks the topics of all parents that a group can have.
func (s *topics) markParentsLocked(group string) {
	for i := range len(group) {
		if parent := group[:i+1]; counter.IsSeparator(group[i]) && s.parents[parent] > 0 {
			s.markBothLocked(subject{parent: parent})
		}
	}
}

// markBothLocked marks the topics of the shared and of the personal parts.
func (s *topics) markBothLocked(about subject) {
	s.markLocked(s.all[about])
	about.personal = true
	s.markLocked(s.all[about])
}

func (s *topics) markLocked(t *topic) {
	if t != nil && !t.dirty {
		t.dirty = true
		s.dirty = append(s.dirty, t)
	}
}

func (s *topics) mark(t *topic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markLocked(t)
}

func (s *topics) markAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stamps = nil
	for _, t := range s.all {
		s.markLocked(t)
	}
}

func (s *topics) isDirty(t *topic) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return t.dirty
}

// markRankingsLocked marks the rankings whose stamps have changed.
func (s *topics) markRankingsLocked(backend Backend) {
	if len(s.rankings) == 0 {
		return
	}
	stamps := backend.RankingStamps()
	if s.stamps == nil || s.stamps[""] != stamps[""] {
		for name := range s.rankings {
			s.markBothLocked(subject{ranking: name})
			s.markLocked(s.all[subject{ranking: name, declaration: true}])
		}
	}
	for name, stamp := range stamps {
		if s.stamps[name] != stamp {
			s.markBothLocked(subject{ranking: name})
		}
	}
	s.stamps = stamps
}

// takeDue returns the topics whose parts can be read now. A topic that was quiet is due at once.
// Busy ones are due on a common beat, so that a page with 50 of them gets one message.
//
// Values that were read from unsentSince on may still wait for their viewers' turns. Personal parts are
// not read again until then, because there can be so many that no time would be left to send them.
//
// It sees rankings and groups at one moment. So if it finds a change, the topics of all earlier changes
// are due, are waiting, or were read. sharedWait says whether a topic of shared parts is waiting.
func (s *topics) takeDue(backend Backend, now, unsentSince time.Time) (due []*topic, sharedWait bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markRankingsLocked(backend)
	beat := len(s.dirty) > 0 && now.Sub(s.beat) >= Interval
	if beat {
		s.beat = now
	}
	s.dirty = slices.DeleteFunc(s.dirty, func(t *topic) bool {
		pace := Interval
		if t.personal {
			pace = personalInterval
		}
		isUnsent := t.personal && !t.read.Before(unsentSince)
		t.waiting = isUnsent || now.Sub(t.read) < pace || t.waiting && !beat
		if t.waiting {
			sharedWait = sharedWait || !t.personal
			return false
		}
		t.dirty, t.read = t.isPolled() && s.all[t.subject] == t, now
		due = append(due, t)
		return !t.dirty
	})
	return due, sharedWait
}

// nextBeat returns when takeDue must be called, if a topic waits for that.
func (s *topics) nextBeat() (_ time.Time, waiting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.beat.Add(Interval), len(s.dirty) > 0
}
