package main

import (
	"fmt"
	"slices"

	"tally/cmd/tally/internal/view"
	"tally/counter"
)

// health is what the members of a cluster report, for "tally status" and "tally check".
type health struct {
	term              uint64
	leader            string // "" if there is none
	voters, reachable int    // reachable counts voters
	missing           []string
	committed         uint64
	lag               uint64   // entries that the slowest reachable member is behind
	diverged          []string // members whose state hash differs from another's at the same index
	reloadFailed      []string
}

func assess(cluster counter.Cluster) health {
	h := health{term: cluster.Term, committed: view.Committed(cluster)}
	if cluster.Leader != nil {
		h.leader = cluster.Leader.ID
	}
	for _, m := range cluster.Members {
		if m.Voter {
			h.voters++
		}
		if !m.Reachable {
			h.missing = append(h.missing, m.ID)
			continue
		}
		if m.Voter {
			h.reachable++
		}
		if m.ReloadFailed {
			h.reloadFailed = append(h.reloadFailed, m.ID)
		}
		h.lag = max(h.lag, view.Behind(m, h.committed))
		if slices.ContainsFunc(cluster.Members, func(other counter.Member) bool { return differ(m.StateHash, other.StateHash) }) {
			h.diverged = append(h.diverged, m.ID)
		}
	}
	return h
}

// differ reports whether two hashes show different data at the same index.
func differ(a, b *counter.StateHash) bool {
	return a != nil && b != nil && a.Index == b.Index && a.Hash != b.Hash
}

func (h health) majority() int { return h.voters/2 + 1 }

// summary describes the health in one sentence.
func (h health) summary() string {
	text := "no leader"
	if h.leader != "" {
		text = fmt.Sprintf("%s leads in term %d", h.leader, h.term)
	}
	text += fmt.Sprintf("; %d of %d voters answer", h.reachable, h.voters)
	switch spare := h.reachable - h.majority(); {
	case spare < 0:
		text += fmt.Sprintf(", but changes need %d", h.majority())
	case spare == 0:
		text += ", and none can be lost"
	default:
		text += fmt.Sprintf(", and %d can be lost", spare)
	}
	if len(h.diverged) > 0 {
		text += fmt.Sprintf("; DATA DIFFERS among %v at the same index", h.diverged)
	}
	return text
}
