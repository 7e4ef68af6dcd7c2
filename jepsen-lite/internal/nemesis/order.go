//go:build linux

package nemesis

import (
	"math/rand/v2"
	"time"
)

// order is the sequence of faults for a seed. Every kind comes once in a round, in random order,
// and sometimes together with another one.
type order struct {
	kinds    []Kind
	together float64
	random   *rand.Rand
	round    []Kind // kinds left in this round
}

// turn has one or two faults. Each has its own seed for its targets and strength.
type turn struct {
	kinds    []Kind
	seeds    []uint64
	duration time.Duration // of a scenario's step
}

func newOrder(kinds []Kind, seed uint64, together float64) *order {
	return &order{kinds: kinds, together: together, random: rand.New(rand.NewPCG(seed, 0x6e656d65736973))}
}

func (o *order) next() turn {
	if len(o.round) == 0 {
		o.round = append(o.round, o.kinds...)
		o.random.Shuffle(len(o.round), func(a, b int) { o.round[a], o.round[b] = o.round[b], o.round[a] })
	}
	first := o.round[0]
	o.round = o.round[1:]
	t := turn{kinds: []Kind{first}}
	if o.random.Float64() < o.together {
		if partners := o.partners(first); len(partners) > 0 {
			t.kinds = append(t.kinds, partners[o.random.IntN(len(partners))])
		}
	}
	for range t.kinds {
		t.seeds = append(t.seeds, o.random.Uint64())
	}
	return t
}

func (o *order) partners(first Kind) []Kind {
	var partners []Kind
	for _, k := range o.kinds {
		if k.Affects&first.Affects == 0 {
			partners = append(partners, k)
		}
	}
	return partners
}
