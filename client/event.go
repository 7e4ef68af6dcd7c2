package client

import (
	"net/url"
	"strconv"

	"tally/counter"
)

// Event is an event of a watch: the change of one counter, or a reset with the state of a group.
type Event struct {
	// Event describes the change. For a reset only Group and Revision are set.
	counter.Event
	// Reset is the state of the group at Revision, nil unless this is a reset. A watch starts
	// with a reset unless it has a start position. Later resets replace events that the nodes no
	// longer have after a long interruption. If you keep a copy of the group, replace it.
	// Only [Client.WatchPrefix] sets Reset.ModRevision and Reset.Expires.
	Reset *counter.Reading
	// Cursor is the position after this event, for [From]. In an atomic group of events, such as a
	// batch, only the last event has a cursor, because a watch cannot resume inside the group.
	// [Client.Changes] can, so all its changes have a cursor.
	Cursor string
}

// optionalEvents selects the events that change no counter, which nodes send only on request.
type optionalEvents struct{ confirms, once bool }

// addTo adds the parameters that request the events.
func (o optionalEvents) addTo(query url.Values) {
	if o.confirms {
		query.Set("confirms", "true")
	}
	if o.once {
		query.Set("once", "true")
	}
}

// Selection is one of the groups of a watch.
type Selection struct {
	Group string
	Keys  []string // keys of the counters to watch; nil for all
}

func formatRevision(revision uint64) string { return strconv.FormatUint(revision, 10) }
