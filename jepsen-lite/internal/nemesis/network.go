//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/proxy"
)

// networkKinds returns faults of the links between machines, and of clients' links.
func networkKinds() []Kind {
	filter := []proc.Capability{proc.Namespaces}
	kinds := []Kind{
		// The next two partitions need running members to have an effect. If they overlapped with a
		// member replacement or an election, they could prevent a majority, and each fault would
		// wait for the other.
		{Name: "partition-halves", Does: "the cluster is split into two sides", MachinesMin: 3, Affects: Members | Leader, Inject: partitionHalves},
		{Name: "partition-majorities-ring", Does: "every node reaches a majority, but each a different one", MachinesMin: 5, Affects: Members | Leader, Inject: partitionRing},
		{Name: "partition-leader", Does: "the leader is cut off until after the next election", MachinesMin: 3, Affects: Leader, Inject: partitionLeader},
		{Name: "partition-follower", Does: "a follower is cut off", MachinesMin: 3, Affects: Members | Leader, Inject: partitionFollower},
		{Name: "partition-bridge", Does: "the cluster is split into two sides, and one node reaches both", MachinesMin: 3, Inject: partitionBridge},
		{Name: "partition-one-way", Does: "one node cannot receive from the others, or cannot send to them", MachinesMin: 2, Affects: Leader, Inject: partitionOneWay},
		{Name: "partition-clients", Does: "clients cannot reach some nodes, but the nodes reach each other", Needs: filter, Inject: partitionClients},
		{Name: "loss", Does: "10 to 40 % of all packets are lost", MachinesMin: 2, Needs: filter, Inject: loss},
	}
	for _, bad := range badNetworks {
		kinds = append(kinds, Kind{Name: bad.name, Does: bad.does, MachinesMin: 2, Inject: func(i *Injection) error {
			return disturb(i, bad)
		}})
	}
	for k := range kinds {
		kinds[k].Affects |= Network
	}
	return kinds
}

func both(a, b []*proc.Machine) []proc.Link {
	return append(proc.Links(a, b), proc.Links(b, a)...)
}

func partitionHalves(i *Injection) error {
	side := i.Some(i.minority())
	rest := i.others(side)
	i.Begin(side, "cut off from %s", names(rest))
	return cutOff(i, side, nil)
}

func partitionLeader(i *Injection) error {
	leader, err := i.leader()
	if err != nil {
		return err
	}
	side := []*proc.Machine{leader.Machine}
	rest := i.others(side)
	i.Begin(side, "leads in term %d, cut off from %s", leader.Term, names(rest))
	return cutOff(i, side, func() error { return i.proveNewLeader(leader) })
}

func partitionFollower(i *Injection) error {
	m, err := i.follower()
	if err != nil {
		return err
	}
	side := []*proc.Machine{m}
	i.Begin(side, "follows, cut off from %s", names(i.others(side)))
	return cutOff(i, side, nil)
}

// cutOff is like cut, for all links between a minority and the other machines.
func cutOff(i *Injection, side []*proc.Machine, next func() error) error {
	i.expectServiceWithout(side)
	i.strandRequests()
	return cut(i, both(side, i.others(side)), next)
}

func partitionBridge(i *Injection) error {
	order := i.Some(len(i.Cluster.Machines()))
	half := (len(order) - 1) / 2
	left, middle, right := order[:half], order[half], order[half+1:]
	i.Begin(left, "cut off from %s, both reach %s", names(right), middle.Name)
	return cut(i, both(left, right), nil)
}

// partitionRing arranges the machines in a ring. Each reaches only its neighbours, just enough for
// a majority.
func partitionRing(i *Injection) error {
	ring := i.Some(len(i.Cluster.Machines()))
	reach := i.majority() / 2
	var links []proc.Link
	for a := range ring {
		for b := range ring {
			distance := (b - a + len(ring)) % len(ring)
			if distance > reach && len(ring)-distance > reach {
				links = append(links, proc.Link{From: ring[a], To: ring[b]})
			}
		}
	}
	i.Begin(ring, "each reaches only its %d neighbours in the ring %s", 2*reach, names(ring))
	return cut(i, links, nil)
}

func partitionOneWay(i *Injection) error {
	side := i.Some(1)
	rest := i.others(side)
	i.strandRequests()
	if i.Rand.IntN(2) == 0 {
		i.Begin(side, "receives nothing from other nodes")
		return cut(i, proc.Links(rest, side), nil)
	}
	i.Begin(side, "other nodes receive nothing from it")
	return cut(i, proc.Links(side, rest), nil)
}

func partitionClients(i *Injection) error {
	side := i.Some(1 + i.Rand.IntN(i.majority()))
	i.Begin(side, "clients cannot reach it")
	d, err := i.Cluster.DropClients(side)
	return observe(i, d, err, len(side), 1, nil)
}

// cut drops all packets on links. If next is not nil, it runs before they are healed.
func cut(i *Injection, links []proc.Link, next func() error) error {
	d, err := i.Cluster.Drop(links, 100)
	return observe(i, d, err, len(links), 1, next)
}

func loss(i *Injection) error {
	percent := 10 + i.Rand.IntN(31)
	all := i.Cluster.Machines()
	links := proc.Links(all, all)
	i.Begin(all, "%d %% of the packets between nodes are lost", percent)
	d, err := i.Cluster.Drop(links, percent)
	// Followers rarely send each other anything, but every follower has traffic with the leader.
	return observe(i, d, err, len(all)-1, 1, nil)
}

// badNetwork describes how proxies disturb connections.
type badNetwork struct {
	name, does string
	effectsMin int // over all links
	conditions func(*Injection) proxy.Conditions
}

var badNetworks = []badNetwork{
	{"delay", "data is delayed by a varying 10 to 120 ms", 20, func(i *Injection) proxy.Conditions {
		most := 20 + i.Rand.IntN(100)
		return proxy.Conditions{Delay: time.Duration(most/2) * time.Millisecond, Jitter: time.Duration(most/2) * time.Millisecond}
	}},
	{"drip", "connections are very slow", 20, func(i *Injection) proxy.Conditions {
		return proxy.Conditions{BytesPerSecond: 4000 + i.Rand.IntN(60000)}
	}},
	{"stall", "connections work for a moment and then transfer nothing", 1, func(i *Injection) proxy.Conditions {
		return proxy.Conditions{Stall: proxy.Direction(1 + i.Rand.IntN(3)), StallAfter: time.Duration(i.Rand.IntN(600)) * time.Millisecond}
	}},
	{"reset", "connections are reset repeatedly", 2, func(i *Injection) proxy.Conditions {
		return proxy.Conditions{ResetAfter: time.Duration(50+i.Rand.IntN(400)) * time.Millisecond}
	}},
	{"duplicates", "each connection has copies that send only its first bytes", 1, func(i *Injection) proxy.Conditions {
		return proxy.Conditions{Duplicates: 1 + i.Rand.IntN(3)}
	}},
}

// disturb routes the links of one machine, or of all, through proxies that disturb them.
func disturb(i *Injection, bad badNetwork) error {
	all := i.Cluster.Machines()
	side := i.Some(1)
	if i.Rand.IntN(2) == 0 {
		side = all
	}
	conditions := bad.conditions(i)
	i.Begin(side, "%s", describe(conditions))
	links := proc.Links(all, all)
	if len(side) == 1 {
		links = both(side, i.others(side))
	}
	d, err := i.Cluster.Disturb(links, conditions)
	return observe(i, d, err, 1, bad.effectsMin, nil)
}

func describe(c proxy.Conditions) string {
	switch {
	case c.Delay > 0:
		return fmt.Sprintf("bytes are delayed by %v to %v", c.Delay, c.Delay+c.Jitter)
	case c.BytesPerSecond > 0:
		return fmt.Sprintf("%d bytes per second", c.BytesPerSecond)
	case c.Stall != proxy.None:
		return fmt.Sprintf("%s stalls after %v", map[proxy.Direction]string{
			proxy.Forward: "what the dialing node sends", proxy.Back: "what the dialed node sends", proxy.Both: "everything"}[c.Stall], c.StallAfter)
	case c.ResetAfter > 0:
		return fmt.Sprintf("connections are reset after %v on average", c.ResetAfter)
	}
	return fmt.Sprintf("%d duplicates of each connection", c.Duplicates)
}

// observe holds a disturbance for a random time. It then waits until at least `places` links show
// effects, with at least `least` effects in total.
func observe(i *Injection, d proc.Disturbance, err error, places, least int, next func() error) error {
	if err != nil {
		return err
	}
	i.Heal(d.Heal)
	if next != nil {
		if err := next(); err != nil {
			return err
		}
	}
	if err := i.Hold(); err != nil {
		return err
	}
	var effects proc.Evidence
	err = i.Await(fmt.Sprintf("effects in %d places, %d times", places, least), func() (bool, error) {
		effects, err = d.Evidence()
		return err == nil && len(effects) >= places && effects.Times() >= least, errors.Join(fmt.Errorf("found: %v", effects), err)
	})
	if err != nil {
		return err
	}
	i.Prove("%v", effects)
	return nil
}

func names(machines []*proc.Machine) string {
	var text strings.Builder
	for n, m := range machines {
		if n > 0 {
			text.WriteString(" ")
		}
		text.WriteString(m.Name)
	}
	return text.String()
}
