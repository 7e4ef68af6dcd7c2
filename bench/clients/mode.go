package main

import "slices"

// A mode is how a client sends concurrent changes. Only rates in the same mode compare like with like.
type mode string

const (
	unbatched mode = "unbatched"
	batched   mode = "batched"
	coalesced mode = "coalesced"
)

func modes() []mode { return []mode{unbatched, batched, coalesced} }

const modesLegend = `unbatched  a request for each change; Tally's client has WithoutSharing
batched    concurrent calls share a request; go-redis sends them in one pipeline
coalesced  increments of one counter are also added up; Tally's client has WithCoalescing,
           and PostgreSQL gets one grouped upsert
(default)  what the client does by itself; this benchmark does the batching for go-redis and PostgreSQL
Only Tally's own client sends idempotency keys, so only its changes are safe to retry.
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
