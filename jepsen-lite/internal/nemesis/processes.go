//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"tally/jepsen-lite/internal/proc"
)

// processKinds returns faults that end, pause or restart processes.
func processKinds() []Kind {
	var kinds []Kind
	for _, group := range targetGroups {
		kinds = append(kinds,
			Kind{Name: "kill-" + group.name, Does: "SIGKILL " + group.does, Affects: group.affects(), MachinesMin: group.machinesMin, Inject: func(i *Injection) error { return kill(i, group) }},
			Kind{Name: "pause-" + group.name, Does: "SIGSTOP " + group.does + ", longer than a lease", Affects: group.affects(), MachinesMin: group.machinesMin, Inject: func(i *Injection) error { return pause(i, group) }},
		)
	}
	return append(kinds,
		Kind{Name: "rolling-restart", Does: "stop (SIGTERM) and start every node, one after another", Affects: Processes, Inject: rollingRestart},
		Kind{Name: "hand-over", Does: "leadership is transferred to another node", Affects: Leader, Inject: transferLeadership},
	)
}

// targetGroup says which nodes a fault hits.
type targetGroup struct {
	name, does  string
	leader      bool // the current leader
	follower    bool // one of its followers
	machinesMin int
	count       func(*Injection) int
}

// affects returns the parts that the fault affects. It includes Leader if the fault waits for a new
// leader, so that two such faults never overlap. Together they could stop two of three nodes,
// leaving no majority.
func (v targetGroup) affects() Parts {
	if v.leader || v.follower {
		return Processes | Leader
	}
	return Processes
}

var targetGroups = []targetGroup{
	{name: "one", does: "any node", count: func(*Injection) int { return 1 }},
	{name: "minority", does: "the largest minority", count: (*Injection).minority},
	{name: "majority", does: "the smallest majority", count: (*Injection).majority},
	{name: "leader", does: "the leader", leader: true},
	{name: "follower", does: "a follower", follower: true, machinesMin: 2},
	{name: "all", does: "all nodes", count: func(i *Injection) int { return len(i.Cluster.Machines()) }},
}

// choose returns the targets and the current leader.
func (v targetGroup) choose(i *Injection) ([]*proc.Machine, proc.Leader, error) {
	if v.follower {
		m, err := i.follower()
		return []*proc.Machine{m}, proc.Leader{}, err
	}
	if !v.leader {
		return i.Some(v.count(i)), proc.Leader{}, nil
	}
	leader, err := i.leader()
	return []*proc.Machine{leader.Machine}, leader, err
}

// expectOfOthers declares what the other nodes do while the lost ones are down.
func expectOfOthers(i *Injection, lost []*proc.Machine) {
	i.expectServiceWithout(lost)
	if left := len(i.others(lost)); left > 0 && left < i.majority() {
		i.strandRequests()
	}
}

func kill(i *Injection, group targetGroup) error {
	machines, leader, err := group.choose(i)
	if err != nil {
		return err
	}
	i.Begin(machines, "SIGKILL")
	expectOfOthers(i, machines)
	if err := killAll(i, machines); err != nil {
		return err
	}
	if group.leader {
		if err := i.proveNewLeader(leader); err != nil {
			return err
		}
	}
	return i.Hold()
}

func killAll(i *Injection, machines []*proc.Machine) error {
	for _, m := range machines {
		i.Heal(m.Start)
		exit, err := m.Kill()
		if err != nil {
			return err
		}
		i.Prove("%v", exit)
	}
	return nil
}

func pause(i *Injection, group targetGroup) error {
	machines, leader, err := group.choose(i)
	if err != nil {
		return err
	}
	i.Begin(machines, "SIGSTOP")
	expectOfOthers(i, machines)
	for _, m := range machines {
		i.Heal(m.Resume)
		if err := m.Pause(); err != nil {
			return err
		}
	}
	for _, m := range machines {
		if err := i.Await("the state T", func() (bool, error) { return m.State() == 'T', nil }); err != nil {
			return err
		}
	}
	if group.leader {
		if err := i.proveNewLeader(leader); err != nil {
			return err
		}
	}
	if err := i.Hold(); err != nil {
		return err
	}
	for _, m := range machines {
		if s := m.State(); s != 'T' {
			return fmt.Errorf("%s is in state %q at the end of its pause, not T", m.Name, s)
		}
		i.Prove("pid %d of %s is in state T", m.PID(), m.Name)
	}
	return nil
}

func rollingRestart(i *Injection) error {
	machines := i.Some(len(i.Cluster.Machines()))
	i.Begin(machines, "SIGTERM and start, one after the other")
	for _, m := range machines {
		i.Heal(m.Start)
		exit, err := m.Stop()
		if err != nil {
			return i.brokenPromise(err)
		}
		if exit.Code != 0 || exit.Signal != syscall.Signal(0) {
			return fmt.Errorf("%w: asked to stop, %v: %s", ErrPromise, exit, exit.Output)
		}
		if err := m.Start(); err != nil {
			return err
		}
		i.Prove("%v, and runs as pid %d", exit, m.PID())
		if err := awaitReady(i, m); err != nil {
			return err
		}
	}
	return nil
}

// awaitReady waits for a node that was started. The time is limited, so that a run always gets a
// verdict.
func awaitReady(i *Injection, m *proc.Machine) error {
	ctx, cancel := context.WithTimeout(i.Context, recoveryTimeout)
	defer cancel()
	return m.AwaitReady(ctx)
}

// transferLeadership repeats the request until it succeeds. A refusal, for example during an
// election, has changed nothing.
func transferLeadership(i *Injection) error {
	old, err := i.leader()
	if err != nil {
		return err
	}
	candidates := i.others([]*proc.Machine{old.Machine})
	target := candidates[i.Rand.IntN(len(candidates))]
	through := i.Some(1)[0]
	i.Begin([]*proc.Machine{target}, "leadership is transferred from %s to it, requested from %s", old.Machine.Name, through.Name)
	return i.Await("the leadership transfer", func() (bool, error) {
		own, askErr := target.View(i.Context) // with --peers, only the node knows its ID
		if askErr == nil {
			askErr = through.TransferLeadership(i.Context, own.Node)
		}
		now, found := i.Cluster.FindLeader(i.Context)
		if !found || now.Machine != target || now.Term <= old.Term {
			return false, errors.Join(askErr, fmt.Errorf("now %v leads", now))
		}
		i.Prove("leader %s in term %d became %s in term %d", old.Machine.Name, old.Term, now.Machine.Name, now.Term)
		return true, nil
	})
}
