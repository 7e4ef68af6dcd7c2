//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"tally/counter"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

// memberKinds returns faults that change the membership or restart a node with old or no data.
func memberKinds() []Kind {
	return []Kind{
		{Name: "member-replace", Does: "a healthy node is replaced; when it starts again, it must not become a member", MachinesMin: 3,
			Affects: Members | Processes | Leader, Mode: WithOperator, Erases: true, Inject: replaceMember},
		{Name: "member-lost-disk", Does: "a node returns with its old ID and an empty disk, is refused, and is replaced", MachinesMin: 3,
			Affects: Members | Processes | Leader, Mode: WithOperator, Erases: true, Inject: lostDisk},
		{Name: "old-data-directory", Does: "a node returns with an earlier copy of its data directory, is refused, and is replaced", MachinesMin: 3,
			Affects: Members | Processes | Leader, Mode: WithOperator, Erases: true, Inject: restoreOldData},
		// The other nodes must be able to commit entries. If a partition also cut off their leader,
		// the last node would have no majority, and both faults would wait forever.
		{Name: "snapshot-install", Does: "a node is down until the others have deleted the log entries that it needs", MachinesMin: 3,
			Affects: Processes | Network | Leader, Inject: installSnapshot},
	}
}

func replaceMember(i *Injection) error {
	m := i.Some(1)[0]
	old := m.Node()
	i.Begin([]*proc.Machine{m}, "removed while it runs, then replaced by a node with an empty disk")
	i.Heal(m.Start)
	m.ExpectEnd(true)
	if err := removeMember(i, m, old); err != nil {
		return err
	}
	if err := stop(m); err != nil {
		return err
	}
	if err := returnRemoved(i, m); err != nil {
		return err
	}
	return addReplacement(i, m, old)
}

func stop(m *proc.Machine) error {
	if !m.Running() {
		return nil
	}
	if _, err := m.Kill(); err != nil && m.Running() {
		return err
	}
	return nil
}

// returnRemoved starts a removed node again for a while with its old data. It must not become a
// member.
func returnRemoved(i *Injection, m *proc.Machine) error {
	if err := m.Start(); err != nil {
		return err
	}
	m.ExpectEnd(true)
	ctx, cancel := context.WithTimeout(i.Context, holdMax)
	defer cancel()
	if m.AwaitReady(ctx) == nil {
		return fmt.Errorf("%w: %s was removed, and serves again", ErrPromise, m.Node())
	}
	return stop(m)
}

// removeMember repeats the request until a node acknowledges it, and waits until the member is
// gone. A refusal, for example during an election, has changed nothing.
func removeMember(i *Injection, m *proc.Machine, id string) error {
	rest := i.others([]*proc.Machine{m})
	acknowledged := false
	err := i.awaitMembers(id+" is removed", func(view counter.Cluster) (bool, error) {
		if _, present := member(view, id); !present && len(view.Members) > 0 {
			return true, nil
		}
		if acknowledged {
			return false, nil
		}
		asked := rest[i.Rand.IntN(len(rest))]
		err := asked.RemoveNode(i.Context, id)
		acknowledged = err == nil
		i.removal(removalOf(id, asked.Node(), err))
		return false, err
	})
	if acknowledged {
		return i.brokenPromise(err)
	}
	return err
}

func removalOf(id, asked string, err error) history.Removal {
	switch {
	case err == nil:
		return history.Removal{Member: id, Node: asked, Outcome: history.TypeOK}
	case errors.Is(err, proc.ErrRefused):
		return history.Removal{Member: id, Node: asked, Outcome: history.TypeFail, Error: err.Error()}
	}
	return history.Removal{Member: id, Node: asked, Outcome: history.TypeInfo, Error: err.Error()}
}

// awaitMembers waits until ok accepts the members and this configuration is committed. ok receives
// the leader's view, or an empty view while there is no leader.
func (i *Injection) awaitMembers(what string, ok func(view counter.Cluster) (bool, error)) error {
	var s settling
	return i.Await(what, func() (bool, error) {
		var view counter.Cluster
		var viewErr error
		if leader, found := i.Cluster.FindLeader(i.Context); found {
			view, viewErr = leader.Machine.View(i.Context)
		}
		shown, err := ok(view)
		return s.settled(view, shown), errors.Join(err, viewErr, fmt.Errorf("members: %v", view.Members))
	})
}

// settling decides whether the configuration that a leader shows is committed. A node shows a new
// configuration as soon as it is in its log, where another leader can still overwrite it. A leader
// never overwrites its own log. So the configuration is committed once the leader has committed
// everything that was in its log when it showed the configuration.
type settling struct {
	leader string
	term   uint64
	end    uint64 // the leader's last log index, read after it first showed the change
}

// settled processes the next view and reports whether the change is committed. shown says whether
// the view has the change.
func (s *settling) settled(view counter.Cluster, shown bool) bool {
	own, present := member(view, view.Node)
	if !shown || !present || view.Leader == nil || view.Leader.ID != view.Node {
		*s = settling{}
		return false
	}
	if s.leader != view.Node || s.term != view.Term {
		*s = settling{leader: view.Node, term: view.Term}
		return false
	}
	if s.end == 0 {
		s.end = own.LastIndex
	}
	return own.CommitIndex >= s.end
}

func member(view counter.Cluster, id string) (counter.Member, bool) {
	for _, m := range view.Members {
		if m.ID == id {
			return m, true
		}
	}
	return counter.Member{}, false
}

// addReplacement starts a new node on the machine and waits until it is a voter.
func addReplacement(i *Injection, m *proc.Machine, old string) error {
	if err := m.Replace(); err != nil {
		return err
	}
	id := m.Node()
	if err := m.Start(); err != nil {
		return err
	}
	err := i.awaitMembers(id+" is a voter", func(view counter.Cluster) (bool, error) {
		entry, present := member(view, id)
		return present && entry.Voter, nil
	})
	if err != nil {
		return err
	}
	i.Prove("%s was removed, and %s has joined as a voter", old, id)
	return nil
}

// lostDisk starts a node with its old ID and an empty disk. The others must refuse it, because it
// may have forgotten votes and changes.
func lostDisk(i *Injection) error {
	m := i.Some(1)[0]
	i.Begin([]*proc.Machine{m}, "returns with its old ID and an empty disk")
	i.Heal(m.Start)
	if _, err := m.Kill(); err != nil {
		return err
	}
	if err := errors.Join(m.Disk.Wipe(), m.Start()); err != nil {
		return err
	}
	return replaceRefused(i, m)
}

// restoreOldData starts a node with an older copy of its data directory, from before its last
// start. The others must refuse it.
func restoreOldData(i *Injection) error {
	m := i.Some(1)[0]
	i.Begin([]*proc.Machine{m}, "returns with an earlier copy of its data directory")
	i.Heal(m.Start)
	if _, err := m.Kill(); err != nil {
		return err
	}
	earlier := filepath.Join(m.Disk.Root(), "earlier")
	i.Heal(func() error { return os.RemoveAll(earlier) })
	if err := errors.Join(os.CopyFS(earlier, os.DirFS(m.Disk.Dir())), m.Start()); err != nil {
		return err
	}
	if err := awaitReady(i, m); err != nil {
		return err
	}
	if err := i.Hold(); err != nil {
		return err
	}
	if _, err := m.Kill(); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(m.Disk.Dir()), os.Rename(earlier, m.Disk.Dir()), m.Start()); err != nil {
		return err
	}
	return replaceRefused(i, m)
}

// replaceRefused waits until the others have refused a node that lost data, and then follows the
// instructions in the error.
func replaceRefused(i *Injection, m *proc.Machine) error {
	old := m.Node()
	m.ExpectEnd(true)
	ctx, cancel := context.WithTimeout(i.Context, proofTimeout)
	defer cancel()
	if m.AwaitReady(ctx) == nil {
		return fmt.Errorf("%w: %s serves with its old ID although it lost data", ErrPromise, old)
	}
	exit, err := m.AwaitEnd(proofTimeout)
	if err != nil {
		return i.brokenPromise(fmt.Errorf("a node that lost data was not refused: %w", err))
	}
	if exit.Code != 1 || !strings.Contains(exit.Output, "remove "+old+" from the cluster") {
		return i.brokenPromise(fmt.Errorf("the refusal of a node that lost data does not say what to do: %v: %s", exit, exit.Output))
	}
	i.Prove("%v: %s", exit, lastLine(exit.Output))
	if err := removeMember(i, m, old); err != nil {
		return err
	}
	return addReplacement(i, m, old)
}

// installSnapshot stops a node until the leader has deleted the log entries that the node needs.
// Then it waits until the node has received a snapshot.
func installSnapshot(i *Injection) error {
	leader, err := i.leader()
	if err != nil {
		return err
	}
	candidates := i.others([]*proc.Machine{leader.Machine})
	m := candidates[i.Rand.IntN(len(candidates))]
	before, err := installed(m)
	if err != nil {
		return err
	}
	i.Begin([]*proc.Machine{m}, "down until the others have deleted the log entries that it needs")
	i.Heal(m.Start)
	if _, err := m.Kill(); err != nil {
		return err
	}
	if err := awaitCompaction(i); err != nil {
		return err
	}
	if err := m.Start(); err != nil {
		return err
	}
	return i.Await("a snapshot is installed", func() (bool, error) {
		now, err := installed(m)
		if now <= before {
			return false, errors.Join(errors.New("none was"), err)
		}
		i.Prove("%s has installed a snapshot of the leader", m.Node())
		return true, nil
	})
}

// awaitCompaction waits until the leader has taken two more snapshots. Then the entries before the
// first of them are deleted.
func awaitCompaction(i *Injection) error {
	const snapshots = "tally_fsm_snapshot_persist_seconds_count"
	begin := map[*proc.Machine]float64{}
	return i.Await("the log is compacted", func() (bool, error) {
		leader, found := i.Cluster.FindLeader(i.Context)
		if !found {
			return false, errors.New("there is no leader")
		}
		metrics, err := leader.Machine.Metrics(i.Context)
		if err != nil {
			return false, err
		}
		made := metrics[snapshots]
		if _, known := begin[leader.Machine]; !known || made < begin[leader.Machine] {
			begin[leader.Machine] = made
		}
		return made >= begin[leader.Machine]+2, fmt.Errorf("%s has taken %v snapshots", leader.Machine.Name, made-begin[leader.Machine])
	})
}

// installed counts the snapshots that nodes on the machine have installed.
func installed(m *proc.Machine) (int, error) {
	const words = "Installed remote snapshot" // logged by hashicorp/raft
	log, err := os.ReadFile(m.LogPath())
	return strings.Count(string(log), words), err
}
