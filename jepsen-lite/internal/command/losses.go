package command

import (
	"math/rand/v2"
	"time"
)

// One of lossOdds responses to successful changes is lost.
const lossOdds = 10

// losses chooses the successful changes whose responses are lost.
type losses struct {
	random *rand.Rand
	// Each kind loses its first response, so that the set-up of a short test cannot take the only loss.
	seen map[string]bool
	// An outage follows that loss. If it outlasts a client's retries, the program gets an unknown
	// outcome for a change that was applied. Faults of nodes do that only by chance.
	outage    time.Duration
	outageEnd time.Duration
	healed    bool
}

func newLosses(seed uint64, outage time.Duration) *losses {
	return &losses{random: rand.New(rand.NewPCG(seed, 0)), seen: map[string]bool{}, outage: outage}
}

// choose reports whether the response to a request with these kinds of change is lost.
func (l *losses) choose(kinds []string, now time.Duration) bool {
	first := false
	for _, kind := range kinds {
		first = first || !l.seen[kind]
		l.seen[kind] = true
	}
	if first {
		l.outageEnd = now + l.outage
	}
	if l.healed {
		return false
	}
	return first || now < l.outageEnd || l.random.IntN(lossOdds) == 0
}
