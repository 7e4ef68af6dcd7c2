package sim

import (
	"context"
	"time"
)

func networkKinds() []kind {
	kinds := []kind{
		{name: "isolate-one", membersMin: 2, inject: func(f *fault) error {
			n := f.pickUnaffected(1)[0]
			return cut(f, nodes{n}, bothWays(nodes{n}, f.others(n)))
		}},
		{name: "isolate-majority", affects: members, membersMin: 3, inject: func(f *fault) error {
			side := f.pick(len(f.world.nodes())/2 + 1)
			return cut(f, side, bothWays(side, f.others(side...)))
		}},
		{name: "isolate-each", membersMin: 2, inject: func(f *fault) error {
			all := f.world.nodes()
			return cut(f, all, bothWays(all, all))
		}},
		{name: "isolate-leader", affects: leaders, membersMin: 3, inject: isolateLeader},
		{name: "one-way", membersMin: 2, inject: func(f *fault) error {
			pair := f.pickUnaffected(2)
			return cut(f, pair, []link{{pair[0].ID, pair[1].ID}})
		}},
		{name: "bridge", affects: members, membersMin: 3, inject: func(f *fault) error {
			all := f.shuffled()
			half := len(all) / 2
			return cut(f, all, bothWays(all[:half], all[half+1:]))
		}},
		{name: "leader-cannot-send", membersMin: 2, inject: func(f *fault) error {
			return cutLeader(f, func(leader, other string) link { return link{leader, other} })
		}},
		{name: "leader-cannot-receive", membersMin: 2, inject: func(f *fault) error {
			return cutLeader(f, func(leader, other string) link { return link{other, leader} })
		}},
		{name: "flapping", membersMin: 2, inject: flap},
		{name: "delay", inject: delay},
		{name: "reset", inject: reset},
		{name: "clients-cut", inject: func(f *fault) error {
			n := f.pickUnaffected(1)[0]
			return cut(f, nodes{n}, []link{{clientHost, n.ID}, {n.ID, clientHost}})
		}},
		{name: "replies-cut", inject: func(f *fault) error {
			n := f.pickUnaffected(1)[0]
			return cut(f, nodes{n}, []link{{n.ID, clientHost}})
		}},
		{name: "invalid-connections", inject: invalidConnections},
	}
	for i := range kinds {
		kinds[i].affects |= network
	}
	return kinds
}

// link is one direction between two hosts.
type link struct{ from, to string }

func (l link) String() string { return l.from + "->" + l.to }

func bothWays(side, other nodes) []link {
	var links []link
	for _, a := range side {
		for _, b := range other {
			if a != b {
				links = append(links, link{a.ID, b.ID}, link{b.ID, a.ID})
			}
		}
	}
	return links
}

// cut cuts links until at least one has dropped data, and then for a random time.
func cut(f *fault, targets nodes, links []link) error {
	stopped := cutLinks(f, targets, links)
	f.hold()
	err := f.await("something is stopped", func() bool { return stopped() > 0 })
	f.prove("%d bytes and dials were stopped", stopped())
	return err
}

// cutLinks cuts links and returns a function that counts what they have dropped.
func cutLinks(f *fault, targets nodes, links []link) (stopped func() int64) {
	net := f.world.cluster.Network()
	count := func() (n int64) {
		for _, l := range links {
			traffic := net.Traffic(l.from, l.to)
			// A cut in either direction blocks a dial, but Waited counts it only in the dialing
			// direction.
			n += traffic.Stalled + traffic.Waited + net.Traffic(l.to, l.from).Waited
		}
		return n
	}
	f.begin(targets, "cut: %v", links)
	before := count()
	for _, l := range links {
		f.heal(func() { net.Heal(l.from, l.to) })
		net.Cut(l.from, l.to)
	}
	return func() int64 { return count() - before }
}

func isolateLeader(f *fault) error {
	leader, err := f.leader()
	if err != nil {
		return err
	}
	stopped := cutLinks(f, nodes{leader}, bothWays(nodes{leader}, f.others(leader)))
	err = f.proveNewLeader(leader)
	f.prove("%d bytes and dials were stopped", stopped())
	f.hold()
	return err
}

func cutLeader(f *fault, direction func(leader, other string) link) error {
	leader, err := f.leader()
	if err != nil {
		return err
	}
	var links []link
	for _, other := range f.others(leader) {
		links = append(links, direction(leader.ID, other.ID))
	}
	return cut(f, nodes{leader}, links)
}

// flap cuts and heals a link several times per second.
func flap(f *fault) error {
	pair := f.pickUnaffected(2)
	net := f.world.cluster.Network()
	stopped := cutLinks(f, pair, bothWays(pair[:1], pair[1:]))
	for range 8 {
		time.Sleep(between(f.random, 10*time.Millisecond, 200*time.Millisecond))
		net.Heal(pair[0].ID, pair[1].ID)
		net.Heal(pair[1].ID, pair[0].ID)
		time.Sleep(between(f.random, 10*time.Millisecond, 100*time.Millisecond))
		net.Cut(pair[0].ID, pair[1].ID)
		net.Cut(pair[1].ID, pair[0].ID)
	}
	err := f.await("something is stopped", func() bool { return stopped() > 0 })
	f.prove("%d bytes and dials were stopped", stopped())
	return err
}

// delay gives every link its own latency, including those of clients. So messages on different
// connections can overtake each other.
func delay(f *fault) error {
	net := f.world.cluster.Network()
	all := f.world.nodes()
	f.begin(all, "every link is slow")
	hosts := []string{clientHost}
	for _, n := range all {
		hosts = append(hosts, n.ID)
	}
	delivered := func() (n int64) {
		for _, from := range hosts {
			for _, to := range hosts {
				n += net.Traffic(from, to).Delivered
			}
		}
		return n
	}
	before := delivered()
	for _, from := range hosts {
		for _, to := range hosts {
			if from == to {
				continue
			}
			f.heal(func() {
				net.Delay(from, to, f.world.plan.latency(from, to))
				net.Spread(from, to, 0)
			})
			net.Delay(from, to, between(f.random, 0, 60*time.Millisecond))
			net.Spread(from, to, between(f.random, time.Millisecond, 100*time.Millisecond))
		}
	}
	f.hold()
	err := f.await("data is delayed", func() bool { return delivered() > before })
	f.prove("%d bytes were delayed", delivered()-before)
	return err
}

// reset breaks all connections several times, including those of clients.
func reset(f *fault) error {
	n := f.pickUnaffected(1)[0]
	net := f.world.cluster.Network()
	f.begin(nodes{n}, "all its connections are reset five times")
	hosts := []string{clientHost}
	for _, other := range f.others(n) {
		hosts = append(hosts, other.ID)
	}
	resets := func() (count int64) {
		for _, host := range hosts {
			count += net.Traffic(host, n.ID).Resets + net.Traffic(n.ID, host).Resets
		}
		return count
	}
	before := resets()
	for range 5 {
		for _, host := range hosts {
			net.Reset(host, n.ID)
		}
		time.Sleep(between(f.random, 0, 300*time.Millisecond))
	}
	err := f.await("a connection to reset", func() bool {
		for _, host := range hosts {
			net.Reset(host, n.ID)
		}
		return resets() > before
	})
	f.prove("%d connections were reset", resets()-before)
	return err
}

// invalidConnections connects to every port and sends nothing, or random bytes.
func invalidConnections(f *fault) error {
	all := f.world.nodes()
	f.begin(all, "invalid connections to all ports")
	opened := 0
	for range 4 {
		for _, n := range all {
			opened += openInvalid(f, n.ID+":8101") + openInvalid(f, f.world.peerAddress(n.ID))
		}
		time.Sleep(between(f.random, 0, 300*time.Millisecond))
	}
	err := f.await("a node to connect to", func() bool {
		opened += openInvalid(f, f.world.peerAddress(all[0].ID))
		return opened > 0
	})
	f.prove("%d connections were opened", opened)
	return err
}

// openInvalid opens a connection that sends nothing or random bytes. It returns 1 if it connected,
// otherwise 0.
func openInvalid(f *fault, address string) (opened int) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := f.world.cluster.Network().Host("stranger").Dial(ctx, address)
	if err != nil {
		return 0
	}
	f.heal(func() { _ = conn.Close() })
	if f.random.IntN(2) == 0 {
		data := make([]byte, 1+f.random.IntN(200))
		for i := range data {
			data[i] = byte(f.random.Uint32())
		}
		_, _ = conn.Write(data) // the node may close the connection at any time
	}
	return 1
}
