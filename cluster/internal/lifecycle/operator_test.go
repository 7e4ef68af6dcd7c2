package lifecycle_test

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/fsm"
)

// This file has the commands and procedures of the manual, as the operator of a world runs them.

var (
	asCopy    = lifecycle.Purpose{Copy: true}
	asReplace = lifecycle.Purpose{Replace: true}
)

func naming(ids ...string) lifecycle.Purpose { return lifecycle.Purpose{Replace: true, IDs: ids} }

// wipe gives a machine a new disk.
func (w *world) wipe(i int) {
	m := &w.machines[i]
	m.running, m.disk = false, disk{id: m.id}
	w.newIncarnation(m)
	if m.layout == "peers" {
		m.id = m.incarnation
	}
}

// residents returns the clusters that have data on a machine, the newest first.
func (m *machine) residents() []lifecycle.Resident {
	if m.cluster == 0 {
		return m.folders
	}
	return append([]lifecycle.Resident{{ID: short(m.cluster), Replaces: m.record.Replaces}}, m.folders...)
}

func (w *world) setAside(i int) {
	m := &w.machines[i]
	folders := m.residents()
	w.wipe(i)
	m.folders, m.setAside = folders, true
}

// restore runs steps 1 and 2 on a machine, with a backup of the first cluster.
func (w *world) restore(i int, typed lifecycle.Purpose) {
	w.setAside(i)
	w.recover(i, typed)
}

// origin describes the data of a machine, or if it has none, the backup.
func (m *machine) origin() lifecycle.Origin {
	return lifecycle.Origin{Source: clusterIDs[max(m.cluster, production)], IsOwn: m.cluster != 0, Here: m.residents()}
}

// recover starts the node of a machine as a new cluster, unless the command refuses the flags.
func (w *world) recover(i int, typed lifecycle.Purpose) {
	m := &w.machines[i]
	m.running, typed.NamesOthers = false, len(m.named()) > 0
	replaces, err := typed.Resolve(m.origin())
	if err != nil {
		w.noteRefusal(i, typed, err)
		return
	}
	if w.bug == inheritsIDs && len(replaces) > 0 && len(m.residents()) > 0 {
		replaces = slices.Concat(replaces, m.residents()[0].Replaces)
	}
	if m.cluster == 0 && m.layout == "peers" { // a restore adds no suffix to the ID, unlike an empty start
		m.id = fmt.Sprint("n", i+1)
	}
	w.clusters++
	w.newIncarnation(m)
	index := uint64(w.now.Add(-w.behind).UnixMicro())
	if index <= m.index { // as in fsm.Machine.BeginCluster
		index = (m.index/fsm.LogStartInterval+1)*fsm.LogStartInterval + index%fsm.LogStartInterval
	}
	w.noteCommand(i, typed, replaces, index)
	m.record, m.raftLog = &lifecycle.Record{Replaces: replaces, Exact: len(replaces) > 0 && w.bug != siblingsContinue}, raftLog{
		cluster: w.clusters, index: index, known: []string{m.id}, admitted: []string{m.incarnation},
		servers: []raft.Server{{ID: raft.ServerID(m.id), Address: raft.ServerAddress(m.id)}},
	}
	w.start(i)
}

// replace recovers a node with --replace. If the command asks for IDs, it takes the longest offer.
func (w *world) replace(i int) {
	typed := asReplace
	_, err := typed.Resolve(w.machines[i].origin())
	if doubt, ok := errors.AsType[*lifecycle.PurposeError](err); ok {
		w.noteRefusal(i, typed, err)
		typed = naming(doubt.Choices[len(doubt.Choices)-1]...)
	}
	w.recover(i, typed)
}

// configure stops a node, and changes its settings.
func (w *world) configure(i int, layout string, listed ...string) {
	m := &w.machines[i]
	m.running, m.layout, m.listed = false, layout, listed
}

// move restarts a node at another address, which replaces its old one in its settings.
func (w *world) move(i int, to string) {
	m := &w.machines[i]
	if at := slices.Index(m.listed, m.address); at >= 0 {
		m.listed = slices.Clone(m.listed)
		m.listed[at] = to
	}
	m.address = to
	w.start(i)
}

// joinAnew empties a machine, and lets it join through some addresses under a new ID.
func (w *world) joinAnew(i int, through ...string) {
	w.configure(i, "join", through...)
	w.setAside(i)
	w.machines[i].id = w.machines[i].incarnation
	w.start(i)
}

// removeNode runs "tally remove" for the member at an address, and reports whether that has succeeded.
func (w *world) removeNode(address string) bool {
	for at := range w.machines {
		if position := w.machines[at].memberAt(address); position >= 0 && w.remove(at, position) {
			return true
		}
	}
	return false
}

// home returns the machines that the operator wants in production.
func (w *world) home() (machines []int) {
	for i := range w.machines {
		if w.machines[i].isHome {
			machines = append(machines, i)
		}
	}
	return machines
}

// repair acts as an operator who ends all tests, mends the network, corrects the settings, and then follows the
// nodes' messages and the manual. It fails unless the machines of production end as the members of one cluster.
func (w *world) repair() {
	w.cut = [machineCount]machineSet{}
	var listed []string
	for i := range w.machines {
		m := &w.machines[i]
		if m.running, m.crash = false, never; m.isHome {
			listed = append(listed, m.address)
		}
	}
	for _, i := range w.home() {
		if m := &w.machines[i]; m.layout != w.layout || !slices.Equal(m.listed, listed) {
			w.configure(i, "join", listed...)
		}
		w.start(i)
	}
	for range 8 {
		for range 2 {
			w.wait(5)
			if w.isWhole() {
				return
			}
		}
		w.followAdvice()
	}
	w.book.fail("the operator does not reach one whole cluster")
}

func (w *world) isWhole() bool {
	home := w.home()
	return !slices.ContainsFunc(home, func(i int) bool {
		m := &w.machines[i]
		return !w.acknowledges(i) || m.state.Reason != "" || !w.reaches(home[0], i) || w.count(i) != len(m.servers)
	})
}

func (w *world) followAdvice() {
	home := w.home()
	if at := slices.IndexFunc(home, w.acknowledges); at >= 0 {
		w.replaceNodes(w.machines[home[at]].leader)
		return
	}
	// The three steps, with the data of a survivor if there is one.
	first := home[max(0, slices.IndexFunc(home, func(i int) bool { return w.machines[i].cluster != 0 }))]
	for _, i := range home {
		if i != first {
			w.setAside(i)
			w.start(i)
		}
	}
	if w.machines[first].cluster != 0 {
		w.replace(first)
	} else {
		w.restore(first, naming(short(production)))
	}
}

// replaceNodes removes the members that are gone, and lets the other machines join under new IDs.
func (w *world) replaceNodes(at int) {
	leader := &w.machines[at]
	for position, server := range slices.Backward(leader.servers) {
		if k := w.dial(at, string(server.Address)); k < 0 || !w.reaches(at, k) {
			w.remove(at, position)
		}
	}
	for _, i := range w.home() {
		if !w.reaches(at, i) {
			w.joinAnew(i, leader.address)
		}
	}
}
