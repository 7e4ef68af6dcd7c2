package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
)

// The search for exceptions to the laws for retries. It tries every sequence of steps on a table of two
// entries, and judges by the answers and the counters alone.

// The ways in which a sequence can break a law.
const (
	countsTwice    = "a retry is applied twice"
	wrongAnswer    = "a retry gets neither the first result nor an open outcome"
	appliedLate    = "a request is applied after its sender was told to use a new key"
	forgottenEarly = "a result is forgotten although the table has room"
	refusedInVain  = "a new key is refused although there is room for it"
	wrongCount     = "a counter differs from what the answers say"
)

// retryStep is a step of the search. A retry of a named key repeats its request.
type retryStep struct {
	name    string
	retried bool
	take    func(*retryTrial)
}

func retrySteps() []retryStep {
	fresh := func(r *retryTrial, aheadMs int64) string { return uuidv7(r.time+aheadMs, uint32(len(r.sent))) }
	return []retryStep{
		{"order-17", true, func(r *retryTrial) { r.send("order-17") }},
		{"a UUIDv7", true, func(r *retryTrial) { r.send(r.keyOf("right", fresh(r, 1))) }},
		{"a UUIDv7 63s ahead", true, func(r *retryTrial) { r.send(r.keyOf("fast", fresh(r, 63*second))) }},
		{"other text key", false, func(r *retryTrial) { r.send(fmt.Sprint("key-", len(r.sent))) }},
		{"other UUIDv7 59s ahead", false, func(r *retryTrial) { r.send(fresh(r, 59*second)) }},
		{"wait 119s", false, func(r *retryTrial) { r.wait(119 * second) }},
		{"wait 8m", false, func(r *retryTrial) { r.wait(8 * minute) }},
		{"restart", false, (*retryTrial).restart},
	}
}

// keyStory is what the sender of a key was told.
type keyStory struct {
	first     *fsm.Applied // the last answer that applied the request
	appliedMs int64
	applied   int64
	abandoned bool // it was refused for being ahead
}

// retryTrial is one sequence.
type retryTrial struct {
	*node
	named  map[string]string
	sent   map[string]*keyStory
	broken string
}

func searchedMachine() *fsm.Machine {
	return fsm.NewMachineWithin(fsm.Config{}, fsm.Limits{Entries: 2, ResultBytes: 1 << 10, AgedPerCommand: 256, Spent: 3})
}

func (r *retryTrial) keyOf(name, key string) string {
	if r.named[name] == "" {
		r.named[name] = key
	}
	return r.named[name]
}

func (r *retryTrial) wait(ms int64) {
	r.time += ms
	r.apply(expireUpTo(1))
}

func (r *retryTrial) restart() {
	data := persist(r.t, r.Machine)
	r.Machine = searchedMachine()
	if err := restore(r.Machine, data); err != nil {
		r.t.Fatal(err)
	}
}

func (r *retryTrial) send(key string) {
	story, isRetry := r.sent[key]
	if !isRetry {
		story = new(keyStory)
		r.sent[key] = story
	}
	answer := r.propose(under(key, mutation(increase(key, by("n", 1)))))
	id, timed := counter.ParseUUIDv7(key)
	isYoung := story.applied > 0 && r.time-story.appliedMs < 10*minute
	switch code := codeOf(answer); {
	case answer.Result.Replayed:
		r.expect(story.applied > 0 && answer.Result.Revision == story.first.Result.Revision, wrongAnswer)
	case answer.Err == nil:
		r.expect(!isYoung && (!timed || story.applied == 0), countsTwice)
		r.expect(!story.abandoned, appliedLate)
		story.first, story.appliedMs = answer, r.time
		story.applied++
	case isYoung:
		r.expect(code == counter.IdempotencyKeyExpired, wrongAnswer)
		r.expect(len(r.sent) > 2 || timed && r.time-id.TimeMs() >= 10*minute, forgottenEarly)
	case timed && code == counter.IdempotencyKeyExpired:
		story.abandoned = story.abandoned || id.TimeMs() > r.time+minute
	default:
		r.expect(code == counter.Overloaded && len(r.sent) > 3, refusedInVain)
	}
	var value int64
	for _, c := range r.Read(key, nil).Counters {
		value = c.Value
	}
	r.expect(value == story.applied, wrongCount)
}

func (r *retryTrial) expect(holds bool, law string) {
	if !holds && r.broken == "" {
		r.broken = law
	}
}

// searchRetries returns a shortest sequence for each law that is broken at a level.
func searchRetries(t *testing.T, level fsm.Level, length int) map[string]string {
	steps, found, count := retrySteps(), map[string]string{}, 0
	try := func(sequence []retryStep) {
		count++
		r := &retryTrial{node: &node{Machine: searchedMachine(), t: t, term: 1, time: 1_700_000_000_000},
			named: map[string]string{}, sent: map[string]*keyStory{}}
		r.apply(raise(level))
		var names []string
		for _, step := range sequence {
			names = append(names, step.name)
			if step.take(r); r.broken != "" {
				break
			}
		}
		if text := strings.Join(names, ", "); r.broken != "" && (found[r.broken] == "" || len(text) < len(found[r.broken])) {
			found[r.broken] = text
		}
	}
	var extend func(sequence []retryStep)
	extend = func(sequence []retryStep) {
		for _, step := range steps {
			isRetry := step.retried && slices.ContainsFunc(sequence, func(s retryStep) bool { return s.name == step.name })
			if len(sequence)+1 < length {
				extend(append(sequence, step))
			} else if isRetry { // only a retry can show what the steps before it have done
				try(append(sequence, step))
			}
		}
	}
	extend(nil)
	t.Logf("%d sequences of %d steps", count, length)
	return found
}

func TestSearchRetries(t *testing.T) {
	for law, sequence := range searchRetries(t, fsm.HighestLevel, need.ByTier(5, 6)) {
		t.Errorf("%s: %s", law, sequence)
	}
}

// TestSearchRetriesNoticesMissingLaws searches the last level that has neither law.
func TestSearchRetriesNoticesMissingLaws(t *testing.T) {
	found := searchRetries(t, 8, 4)
	if len(found) != 2 || found[countsTwice] == "" || found[appliedLate] == "" {
		t.Errorf("found %q, want a retry that counts twice and a request that is applied late", found)
	}
}
