package watch_test

import (
	"testing"

	"tally/counter"
	"tally/internal/events/watch"
)

func TestSkipSparesQuietGroups(t *testing.T) {
	var log history
	hub := mustOpen(t, watch.Config{BatchEventsMax: 1, State: func(group string, keys []string) counter.Reading {
		return log.reading(group, keys, log.last())
	}})
	publish := func(events ...counter.Event) {
		e := log.mutation(events...)
		hub.Publish(e.revision, e.events)
	}
	groups := mustWatch(t, hub, now("gifts"), now("room"))
	prefix := mustWatch(t, hub, selection{Prefix: true})

	publish(set("gifts", "a", 1), set("room", "n", 1), set("gifts", "b", 1))
	publish(set("gifts", "a", 2), set("room", "n", 2))
	if groups.Skip(2) {
		t.Fatal("two revisions were skipped")
	}
	publish(set("room", "n", 3))
	if !groups.Skip(2) || prefix.Skip(2) {
		t.Fatal("only the watcher of groups must skip")
	}
	wantBatch(t, mustPoll(t, groups), "3: 1 gifts a=1 1 gifts b=1 2 gifts a=2 reset@3 room[{n 3}]")

	publish(set("room", "n", 4))
	publish(set("room", "n", 5))
	wantBatch(t, mustPoll(t, groups), "4: 4 room n=4")
}
