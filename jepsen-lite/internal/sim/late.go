package sim

import (
	"math/rand/v2"
	"time"

	"tally/internal/replication/rafttransport"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/pipenet"
)

const (
	// lagTime is the period in which writes are chosen. Each arrives up to lagMax late.
	lagTime = 2 * time.Second
	lagMax  = 2 * rafttransport.RequestTimeout
	// lagBytes is the size from which a write has the greatest chance to be late. Smaller writes are
	// mostly heartbeats.
	lagBytes = 200
)

func lateKinds() []kind {
	return []kind{
		{name: "late-messages", affects: network, membersMin: 2, inject: func(f *fault) error {
			all := f.world.nodes()
			f.begin(all, "some of their messages arrive seconds late")
			return f.await("a late write", func() bool {
				lag(f, bothWays(all, all), 0.2)
				return f.proof != ""
			})
		}},
		{name: "late-snapshot", affects: processes | network | leaders, membersMin: 3, possible: hasShortLogs, inject: func(f *fault) error {
			return installSnapshot(f, func(n *clustertest.Node) {
				var links []link
				for _, other := range f.others(n) {
					links = append(links, link{other.ID, n.ID})
				}
				f.world.start(n)
				lag(f, links, 0.3)
			})
		}},
	}
}

// lag delays random writes on the links, and waits until all have arrived. Meanwhile their senders
// time out or see the connection end, and continue on new connections.
func lag(f *fault, links []link, chanceMax float64) {
	net := f.world.cluster.Network()
	// The lock of the network guards these variables.
	random, late := rand.New(rand.NewPCG(f.random.Uint64(), 0)), 0
	for _, l := range links {
		net.Lag(l.from, l.to, func(bytes int) pipenet.Lag {
			if random.Float64() > chanceMax*min(1, float64(bytes)/lagBytes) {
				return pipenet.Lag{}
			}
			late++
			return pipenet.Lag{Delay: between(random, 0, lagMax), HangUp: random.IntN(4) > 0}
		})
	}
	time.Sleep(lagTime)
	for _, l := range links {
		net.Lag(l.from, l.to, nil)
	}
	time.Sleep(lagMax)
	if late > 0 {
		f.prove("%d writes were late", late)
	}
}
