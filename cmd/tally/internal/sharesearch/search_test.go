package sharesearch

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/testkit/need"
)

// statesPerNode limits what one node collects, because an export reads its whole state.
const statesPerNode = 10

// state is a book with the shortest sequence that leads to it.
type state struct {
	book
	path []*move
}

// TestSearch tries all sequences of up to five moves. The first tier tries three, and no variants.
func TestSearch(t *testing.T) {
	depth, moves := need.ByTier(3, 5), allMoves()
	if !need.All() {
		moves = slices.DeleteFunc(moves, func(m move) bool { return m.isVariant })
	}
	s := search{moves: moves, seen: map[book]bool{{}: true}, successes: map[*move]int{}, next: []state{{}}}
	for range depth {
		states := s.next
		s.next = nil
		for some := range slices.Chunk(states, statesPerNode) {
			withCaller(t, func(c *caller) {
				for _, from := range some {
					s.expand(c, from)
				}
			})
			if t.Failed() {
				return
			}
		}
	}
	for i, m := range moves {
		if s.successes[&moves[i]] == 0 {
			t.Errorf("%s never succeeds: the test does not test", m.name)
		}
	}
	t.Logf("%d moves were tried %d times, and led to %d states", len(moves), s.tries, len(s.seen))
}

type search struct {
	moves     []move
	seen      map[book]bool
	next      []state // those that are new
	successes map[*move]int
	tries     int
}

// expand tries every move in one state, and ends all shares after each success. It does so even if the
// book is not new, because a fault can lie in shares that the node has kept or lost.
func (s *search) expand(c *caller, from state) {
	isReached := false // a refusal changes nothing, so the next move can follow it
	for i := range s.moves {
		m := &s.moves[i]
		if m.needs != nil && !m.needs(&from.book) {
			continue
		}
		if !isReached {
			reach(c, from.path)
		}
		s.tries++
		to := state{from.book, append(slices.Clip(from.path), m)}
		succeeded, err := try(c, m, &to.book)
		if isReached = !succeeded && err == nil; succeeded {
			s.successes[m]++
		}
		if succeeded && err == nil {
			err = endShares(c, to.book)
		}
		if !s.seen[to.book] {
			s.seen[to.book], s.next = true, append(s.next, to)
		}
		if err != nil {
			c.t.Errorf("%v, after:\n%s", err, describe(to.path))
		}
	}
}

// reach repeats a sequence in a new group.
func reach(c *caller, path []*move) {
	c.group = c.newName()
	var k book
	for _, m := range path {
		if r := m.send(c, &k); r.refusal != "" || m.promise(&k, r) != nil {
			c.t.Fatalf("%s has another result the second time: %+v, in:\n%s", m.name, r, describe(path))
		}
	}
}

// try makes a move, and compares the counters with the book.
func try(c *caller, m *move, k *book) (succeeded bool, err error) {
	r := m.send(c, k)
	if succeeded = r.refusal == ""; succeeded {
		err = m.promise(k, r)
	} else if m.refused != nil {
		err = m.refused(k, r)
	}
	if got := c.node.Read(c.group); err == nil && (!got.OK() || !maps.Equal(got.Counters, k.values())) {
		err = fmt.Errorf("the counters are %v, but the caller was promised %v", got, k.values())
	}
	return succeeded, err
}

// endShares releases the holds and withdraws the contributions. No stock and no poll may then be negative.
func endShares(c *caller, k book) error {
	for _, m := range endings() {
		if _, err := try(c, &m, &k); err != nil {
			return fmt.Errorf("at the end, with %s: %w", m.name, err)
		}
	}
	for key, value := range k.values() {
		if value < 0 {
			return fmt.Errorf("without its shares, the counter %s is %d", key, value)
		}
	}
	return nil
}

func describe(path []*move) (text string) {
	for _, m := range path {
		text += "\t" + m.name + "\n"
	}
	return text
}

func TestEveryWriteHasAMove(t *testing.T) {
	var names string
	for _, m := range allMoves() {
		names += m.name + " "
	}
	for _, kind := range counter.KindWords() {
		if !strings.Contains(names, `"op":"`+kind+`"`) {
			t.Errorf("the operation %s has no move; add one to moves_test.go", kind)
		}
	}
	withCaller(t, func(c *caller) {
		known := strings.Fields(strings.ReplaceAll(names, ";", " ") + otherCommands)
		_, commands, found := strings.Cut(c.commands("UNKNOWN").refusal, "it has: ")
		if !found {
			t.Fatal("the error for an unknown command no longer lists the commands")
		}
		for name := range strings.FieldsSeq(commands) {
			if !slices.Contains(known, name) {
				t.Errorf("the Redis command %s has no move; add one to moves_test.go, or if it changes no key, add it to otherCommands", name)
			}
		}
	})
}
