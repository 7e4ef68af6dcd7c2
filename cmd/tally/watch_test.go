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
