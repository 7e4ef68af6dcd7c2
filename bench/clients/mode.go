package main

import "slices"

// A mode is how a client sends concurrent changes. Only rates in the same mode compare like with like.
type mode string

const (
	unbatched mode = "unbatched"
	batched   mode = "batched"
	coalesced mode = "coalesced"
	spread    mode = "spread"
)

func modes() []mode { return []mode{unbatched, batched, coalesced, spread} }

// spreadCounters is the number of counters in each group of the mode spread.
const spreadCounters = 20

// spreadID returns the group that the mode spread uses instead of another one, so that its many
// counters do not slow down the reads and changes of other rows. bench/caller has the same rule.
func spreadID(group string) string { return "spread-" + group }

const modesLegend = `unbatched  a request for each change; Tally's client has WithoutSharing
batched    concurrent calls share a request; go-redis sends them in one pipeline
coalesced  increments of one counter are also added up; Tally's client has WithCoalescing,
           and PostgreSQL gets one grouped upsert
spread     Tally's client has WithCoalescing, but 20 counters in each group, so that little is added up
(default)  what the client does by itself; this benchmark does the batching for go-redis and PostgreSQL
Changes are safe to retry only with idempotency keys. Tally's own client sends them, and "redis with
idempotency keys" checks them in a Lua script, with one call of the script for each batch.
Tally puts the consecutive changes of a Redis pipeline into one log entry.
`

func (s *subject) defaultMode() mode {
	if s.tally != nil {
		return batched
	}
	return unbatched
}

func (s *subject) supports(m mode) bool { return s.tally != nil || m == unbatched || m == s.batchMode }

// entrant is a row of a table.
type entrant struct {
	*subject
	mode mode
}

func (e entrant) label() string {
	label := e.Name + ", " + string(e.mode)
	if e.mode == e.defaultMode() {
		label += " (default)"
	}
	return label
}

// entrants returns the rows of a work's table.
func (b *bench) entrants(w work, systems []*subject) (rows []entrant) {
	if w.modes == nil {
		for _, s := range systems {
			rows = append(rows, entrant{s, s.defaultMode()})
		}
	}
	for _, m := range w.modes {
		if len(w.modes) > 1 && b.modes != nil && !slices.Contains(b.modes, string(m)) {
			continue
		}
		for _, s := range systems {
			if s.supports(m) {
				rows = append(rows, entrant{s, m})
			}
		}
	}
	return rows
}
