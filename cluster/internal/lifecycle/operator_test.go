package lifecycle_test

import (
	"slices"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
)

// This file has the commands and procedures of the manual, as the operator of a world runs them.

// flags is what the operator has typed: --copy, --replace, or --replace with the IDs of some clusters.
type flags struct {
	isCopy bool
	named  clusterSet
}

var (
	asCopy       = flags{isCopy: true}
	asReplace    = flags{}
	asProduction = flags{named: 1 << production}
)

// wipe gives a machine a new disk.
func (w *world) wipe(i int) {
	m := &w.machines[i]
	m.running, m.disk = false, disk{id: m.id}
	w.newIncarnation(m)
	if m.layout == "peers" {
		m.id = m.incarnation
	}
}

func (w *world) setAside(i int) {
	m := &w.machines[i]
	folders := m.folders
	if m.cluster != 0 {
		folders = append(slices.Clip(folders), folder{m.cluster, m.record.Replaces})
	}
	w.wipe(i)
	m.folders, m.setAside = folders, true
}

// restore runs steps 1 and 2 on a machine, with a backup of the first cluster.
func (w *world) restore(i int, typed flags) {
	w.setAside(i)
	w.beginCluster(i, lifecycle.Origin{Source: clusterIDs[production], Here: map[string][]string{}}, typed)
}

func (w *world) recover(i int, typed flags) {
	m := &w.machines[i]
	m.running = false
	w.beginCluster(i, lifecycle.Origin{Source: clusterIDs[m.cluster], IsOwn: true, Here: map[string][]string{short(m.cluster): m.record.Replaces}}, typed)
}

// beginCluster starts the node of a machine as a new cluster, unless the command refuses the flags.
func (w *world) beginCluster(i int, origin lifecycle.Origin, typed flags) {
	m := &w.machines[i]
	for _, old := range m.folders {
		origin.Here[short(old.cluster)] = old.replaces
	}
	purpose := lifecycle.Purpose{Replace: !typed.isCopy, Copy: typed.isCopy, NamesOthers: len(m.named()) > 0}
	for cluster, id := range clusterIDs {
		if typed.named.has(cluster) {
			purpose.IDs = append(purpose.IDs, id)
		}
	}
	replaces, err := purpose.Resolve(origin)
	if err != nil {
		return
	}
	w.clusters++
	w.noteCommand(i, w.clusters, origin.IsOwn, typed)
	w.newIncarnation(m)
	m.record, m.raftLog = &lifecycle.Record{Replaces: replaces}, raftLog{
		cluster: w.clusters, index: uint64(w.now.UnixMicro()), known: []string{m.id}, admitted: []string{m.incarnation},
		servers: []raft.Server{{ID: raft.ServerID(m.id), Address: raft.ServerAddress(m.id)}},
	}
	w.start(i)
}

// configure stops a node, and changes its settings.
func (w *world) configure(i int, layout string, listed ...string) {
	m := &w.machines[i]
	m.running, m.layout, m.listed = false, layout, listed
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
		w.recover(first, asReplace)
	} else {
		w.restore(first, asProduction)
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
