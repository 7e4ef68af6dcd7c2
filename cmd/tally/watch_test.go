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
			if !yield(client.Event{Event: counter.Event{Revision: 13}, Cursor: cursor}, nil) {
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
	if want := []string{"12+1", "12+2", "13-5b1c22d9"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A node that has dropped the events of one group sends those of the others, and then a reset.
// Another node may still have all events, so a count would skip the wrong ones there.
func TestEventsBeforeAResetAreNotCounted(t *testing.T) {
	message := func(yield func(client.Event, error) bool) {
		_ = yield(client.Event{Event: counter.Event{Group: "a", Revision: 59}}, nil) &&
			yield(client.Event{Event: counter.Event{Group: "b", Revision: 60}, Reset: &counter.Reading{}, Cursor: "next"}, nil)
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
