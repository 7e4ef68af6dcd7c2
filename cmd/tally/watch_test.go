package main

import (
	"slices"
	"testing"

	"tally/client"
	"tally/counter"
)

func TestFirstBatchAfterNowHasCursors(t *testing.T) {
	batch := func(yield func(client.Event, error) bool) {
		for _, cursor := range []string{"", "", "13-5b1c22d9"} {
			if !yield(client.Event{Revision: 13, Cursor: cursor}, nil) {
				return
			}
		}
	}
	var got []string
	for e, err := range withCursors(batch, "now", 0) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, e.Cursor)
	}
	if want := []string{"12-5b1c22d9+1", "12-5b1c22d9+2", "13-5b1c22d9"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The previous event of a quiet group can be older than the history of the nodes.
func TestCursorsWithinABatchAreRecent(t *testing.T) {
	for final, want := range map[string]string{
		"900-5b1c22d9": "899-5b1c22d9+1",
		"Aw-opaque":    "previous+1", // of several groups
	} {
		batch := func(yield func(client.Event, error) bool) {
			_ = yield(client.Event{Revision: 900}, nil) &&
				yield(client.Event{Revision: 900, Cursor: final}, nil)
		}
		for e, err := range withCursors(batch, "previous", 0) {
			if err != nil || e.Cursor != want {
				t.Errorf("got %q, %v, want %q", e.Cursor, err, want)
			}
			break
		}
	}
}

// A node that has dropped the events of one group sends those of the others, and then a reset.
// Another node may still have all events, so a count would skip the wrong ones there.
func TestEventsBeforeAResetAreNotCounted(t *testing.T) {
	message := func(yield func(client.Event, error) bool) {
		_ = yield(client.Event{Group: "a", Revision: 59}, nil) &&
			yield(client.Event{Group: "b", Revision: 60, Reset: &counter.Reading{}, Cursor: "next"}, nil)
	}
	for _, skip := range []int{0, 1} {
		var got []string
		for e, err := range withCursors(message, "last", skip) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, e.Cursor)
		}
		if want := []string{"", "next"}; !slices.Equal(got, want) {
			t.Errorf("skip %d: got %q, want %q", skip, got, want)
		}
	}
}
