//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

const (
	// CurrentLimit is how long a client that can reach a healthy majority may take to be current.
	CurrentLimit = 15 * time.Second
	// silentLimit replaces it if a node sends nothing. Clients notice that only after 12 to 14 seconds,
	// and a proxy that has not noticed it yet may send them to the same node again.
	silentLimit = 2 * CurrentLimit
)

// Situation is a state of the cluster in which clients must become current.
type Situation struct {
	When  string // such as "while m1 is cut off"
	Limit time.Duration
	// Hanging means that a node accepts connections, but never answers.
	Hanging bool
}

// shippedKinds returns the faults for runs with the Go client and the JavaScript client. Most of them
// last until every client is current, so a client cannot just wait for their end.
func shippedKinds() []Kind {
	const all = Processes | Network | Clocks | Members | Leader | Load
	kinds := []Kind{
		{Name: "cut-off-each", Does: "each node in turn is cut off from the other nodes until all clients are current", Inject: cutOffEach},
		{Name: "node-stays-frozen", Does: "SIGSTOP any node until all clients are current", Inject: stayFrozen},
		{Name: "host-stays-dead", Does: "a host answers no packet of a client until all clients are current", Inject: stayDead,
			Needs: []proc.Capability{proc.Namespaces}},
		{Name: "rolling-update", Does: "every node is stopped for a second, one after another", Inject: rollingUpdate},
		{Name: history.RollBackVolumes, Does: "all nodes return to an older copy of their data", Inject: rollBackVolumes},
	}
	for k := range kinds {
		kinds[k].Affects, kinds[k].MachinesMin, kinds[k].Shipped = all, 3, true
	}
	return kinds
}

// cutOffEach hits the node of every client, whichever that is.
func cutOffEach(i *Injection) error {
	machines := i.Some(len(i.Cluster.Machines()))
	i.Begin(machines, "cut off from the other nodes but not from clients, one after the other")
	for _, m := range machines {
		side := []*proc.Machine{m}
		d, err := i.Cluster.Drop(both(side, i.others(side)), 100)
		err = observe(i, d, err, 2, 1, func() error {
			return i.awaitClients(i.Context, Situation{When: "while " + m.Name + " is cut off", Limit: CurrentLimit})
		})
		if err != nil {
			return err
		}
		if err := errors.Join(d.Heal(), awaitReady(i, m)); err != nil {
			return err
		}
	}
	return nil
}

func stayFrozen(i *Injection) error {
	side := i.Some(1)
	m := side[0]
	i.Begin(side, "SIGSTOP")
	i.Heal(m.Resume)
	if err := m.Pause(); err != nil {
		return err
	}
	if err := i.Await("the state T", func() (bool, error) { return m.State() == 'T', nil }); err != nil {
		return err
	}
	i.Prove("pid %d of %s is in state T", m.PID(), m.Name)
	return i.awaitClients(i.Context, Situation{When: "while " + m.Name + " is frozen", Limit: silentLimit, Hanging: true})
}

// stayDead drops the packets of clients first, so that no connection of theirs is reset.
func stayDead(i *Injection) error {
	side := i.Some(1)
	i.Begin(side, "answers no packet of a client")
	d, err := i.Cluster.DropClients(side)
	return observe(i, d, err, 1, 1, func() error {
		if err := killAll(i, side); err != nil {
			return err
		}
		return i.awaitClients(i.Context, Situation{When: "while " + side[0].Name + " is dead", Limit: silentLimit})
	})
}

// rollingUpdate leaves each node down for long enough that clients and proxies notice it.
func rollingUpdate(i *Injection) error {
	const downtime = time.Second
	machines := i.Some(len(i.Cluster.Machines()))
	i.Begin(machines, "SIGTERM, and a start after %v", downtime)
	for _, m := range machines {
		i.Heal(m.Start)
		if _, err := m.Stop(); err != nil {
			return err
		}
		if err := errors.Join(i.Sleep(downtime), m.Start()); err != nil {
			return err
		}
		if err := awaitReady(i, m); err != nil {
			return err
		}
		i.Prove("%s runs as pid %d", m.Name, m.PID())
	}
	return nil
}

// rollBackVolumes copies all volumes at one moment, lets the clients continue, and returns to the
// copies. Few changes are lost, so the new log soon passes the cursors of the lost one.
func rollBackVolumes(i *Injection) error {
	machines := i.Cluster.Machines()
	i.Begin(machines, "return to a copy of their data")
	if err := killAll(i, machines); err != nil {
		return err
	}
	for _, m := range machines {
		if err := errors.Join(m.Disk.Save(), m.Start()); err != nil {
			return err
		}
	}
	if err := i.awaitClients(i.Context, Situation{When: "after the volumes were copied", Limit: CurrentLimit}); err != nil {
		return err
	}
	if err := errors.Join(i.Hold(), killAll(i, machines)); err != nil {
		return err
	}
	for _, m := range machines {
		if err := m.Disk.RollBack(); err != nil {
			return fmt.Errorf("roll back the disk of %s: %w", m.Name, err)
		}
	}
	i.Prove("all nodes have their older data")
	return nil
}
