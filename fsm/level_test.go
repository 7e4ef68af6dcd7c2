package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
)

func raise(level fsm.Level) fsm.Command { return fsm.Command{Type: fsm.TypeLevel, Level: level} }

func wantLevel(t *testing.T, m *fsm.Machine, active fsm.Level, held bool) {
	t.Helper()
	if gotActive, gotHeld := m.ActiveLevel(); gotActive != active || gotHeld != held {
		t.Errorf("level %d, held: %t; want %d, held: %t", gotActive, gotHeld, active, held)
	}
}

func TestLevelOnlyRises(t *testing.T) {
	n := newNode(t, fsm.Config{HighestLevel: 3})
	wantLevel(t, n.Machine, 1, false)
	n.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: "c", Level: 2})
	wantLevel(t, n.Machine, 2, false)
	n.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: "c", Level: 3}) // only the first term brings it
	wantLevel(t, n.Machine, 2, false)
	n.apply(fsm.Command{Type: fsm.TypeLevel, Level: 2, Held: true})
	wantLevel(t, n.Machine, 2, true)
	n.apply(raise(3))
	wantLevel(t, n.Machine, 3, false)
	n.apply(raise(2))
	wantLevel(t, n.Machine, 3, false)
}

// TestNewKindsNeedALevel: a released build stops at a kind that it does not know, so a released level
// never gets another kind.
func TestNewKindsNeedALevel(t *testing.T) {
	released := map[fsm.Level][]counter.Kind{
		1: {counter.Set, counter.Increase, counter.Decrease, counter.Delete},
		2: {counter.Confirm, counter.Release},
		3: {},
		4: {counter.Contribute, counter.IncreaseContribution, counter.Withdraw},
		5: {},
		6: {counter.Once},
		7: {counter.Require},
		8: {},
		9: {},
	}
	for level, kinds := range released {
		for _, kind := range kinds {
			if got := fsm.Level(kind.Info().Level); got != level {
				t.Errorf("%s has level %d, but was released with level %d", kind, got, level)
			}
		}
	}
	for _, info := range counter.AllKinds() {
		level := fsm.Level(info.Level)
		command := mutation(counter.Operation{Kind: info.Kind})
		_, err := fsm.DecodeCommand(command.Append(nil))
		switch kinds, isReleased := released[level]; {
		case level == 0:
			t.Errorf("%s has no level; give it a new one in counter/kind.go", info.Word)
		case isReleased && !slices.Contains(kinds, info.Kind):
			t.Errorf("%s has level %d, whose released builds do not know it; give it a new level", info.Word, level)
		case level > fsm.HighestLevel:
			t.Errorf("%s has level %d; add that level to fsm/level.go", info.Word, level)
		case fsm.LevelOf(&command.Mutation) != level || err != nil:
			t.Errorf("a command with %s has level %d, want %d; decoding it: %v", info.Word, fsm.LevelOf(&command.Mutation), level, err)
		}
	}
}

// TestOlderBuild: an older build agrees with newer ones until the level rises. Then it stops
// before it applies anything, and takes no snapshot.
func TestOlderBuild(t *testing.T) {
	var fatal error
	older := newNode(t, fsm.Config{HighestLevel: 1, Fatal: func(err error) { fatal = err }})
	newer := newNode(t, fsm.Config{HighestLevel: 2})
	for _, n := range []*node{older, newer} {
		n.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: "c", Level: 1})
		n.mutate(increase("g", by("a", 1)))
	}
	if older.StateHash() != newer.StateHash() {
		t.Errorf("the hashes are %v and %v", older.StateHash(), newer.StateHash())
	}
	if err := older.Restore(io.NopCloser(bytes.NewReader(persist(t, newer.Machine)))); err != nil {
		t.Errorf("a snapshot of the newer build at the same level: %v", err)
	}

	newer.apply(raise(2))
	err := older.Restore(io.NopCloser(bytes.NewReader(persist(t, newer.Machine))))
	if !errors.Is(err, fsm.ErrSnapshot) || !strings.Contains(err.Error(), "upgrade this node first") {
		t.Errorf("a snapshot of a higher level: %v", err)
	}
	older.apply(raise(2))
	if !errors.Is(fatal, fsm.ErrUnknownLevel) {
		t.Errorf("fatal = %v, want %v", fatal, fsm.ErrUnknownLevel)
	}
	wantLevel(t, older.Machine, 1, false)
}
