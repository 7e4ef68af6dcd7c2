package lifecycle_test

import (
	"fmt"
	"slices"

	"tally/cluster/internal/lifecycle"
)

// book is what the operator knows: the commands that were typed, and what the machines have done. It reads none
// of the nodes' records.
type book struct {
	// By cluster: must has the clusters that its command certainly replaces. may adds those that the operator
	// cannot be surprised about, because their data lay on that machine, or a named cluster had replaced them.
	must, may [32]clusterSet
	founder   [32]string // by cluster: the incarnation of its restored or recovered node
	served    clusterSet

	// By machine, for the data that it has now:
	stopped  [machineCount]string   // its incarnation, once it has said that it never serves again
	settings [machineCount][]string // with which it has last been a member

	problem string
}

func (b *book) fail(format string, arguments ...any) {
	if b.problem == "" {
		b.problem = fmt.Sprintf(format, arguments...)
	}
}

// noteCommand notes what a restore or a recovery on a machine has declared.
func (w *world) noteCommand(i, cluster int, isRecovery bool, typed flags) {
	b, m := &w.book, &w.machines[i]
	b.founder[cluster] = fmt.Sprint("later-", w.serial+1)
	if typed.isCopy {
		return
	}
	must, may := typed.named, clusterSet(0)
	if isRecovery {
		must |= 1 << m.cluster
	}
	for _, old := range m.folders {
		if !isRecovery && typed.named == 0 {
			must |= 1 << old.cluster
		} else if isRecovery && b.may[old.cluster].has(m.cluster) { // it goes back to the old data
			may |= 1 << old.cluster
		}
	}
	may |= must
	for earlier := range cluster {
		if may.has(earlier) {
			b.may[cluster] |= b.may[earlier]
		}
	}
	b.must[cluster], b.may[cluster] = must, b.may[cluster]|may
}

// isDeclaredReplaced reports whether a command has named a cluster, and the result has served.
func (w *world) isDeclaredReplaced(old int) bool {
	for cluster := range w.clusters + 1 {
		if w.book.served.has(cluster) && w.book.may[cluster].has(old) {
			return true
		}
	}
	return false
}

// noteState checks each state that a node publishes.
func (w *world) noteState(i int) {
	b, m := &w.book, &w.machines[i]
	isStopped := m.state.Phase == lifecycle.Stopped
	switch {
	case m.cluster == 0:
	case !isStopped && b.stopped[i] == m.incarnation:
		b.fail("a stop is not final: %s has stopped, and is back without an operator", m.id)
	case isStopped && b.served.has(m.cluster) && !w.isDeclaredReplaced(m.cluster):
		b.fail("a cluster stops that nobody has replaced: %s", m.state.Detail)
	case isStopped:
		b.stopped[i] = m.incarnation
	case !m.state.Refuses():
		b.served, b.settings[i] = b.served|1<<m.cluster, m.named()
	case b.served.has(m.cluster) && !w.hasNewSettings(i):
		b.fail("a cluster stops that nobody has replaced: %s", m.state.Detail)
	}
	for cluster := range w.clusters + 1 {
		if cluster > 0 && m.state.Replaces(clusterIDs[cluster]) && !b.may[m.cluster].has(cluster) {
			b.fail("%s invites the clients of a cluster that it does not replace", m.id)
		}
	}
}

// hasNewSettings reports whether a cluster's only member has an address in its settings with which it has never run.
func (w *world) hasNewSettings(i int) bool {
	m := &w.machines[i]
	return len(m.servers) == 1 && slices.ContainsFunc(m.named(), func(a string) bool { return !slices.Contains(w.book.settings[i], a) })
}

func (w *world) noteExit(i int) {
	if m := &w.machines[i]; w.book.served.has(m.cluster) && !w.hasNewSettings(i) {
		w.book.fail("a cluster stops that nobody has replaced: %s exits", m.id)
	}
}

// noteJoin checks step 3: a node joins the restored node that its settings name, and not a copy beside it.
func (w *world) noteJoin(i, cluster int) {
	b, m := &w.book, &w.machines[i]
	replacesOwn := func(sets *[32]clusterSet, cluster int) bool {
		return slices.ContainsFunc(m.folders, func(old folder) bool { return sets[cluster].has(old.cluster) })
	}
	for _, address := range m.named() {
		k := w.dial(i, address)
		if k < 0 || m.cluster != 0 || replacesOwn(&b.may, cluster) {
			continue
		}
		if other := &w.machines[k]; b.founder[other.cluster] == other.incarnation && replacesOwn(&b.must, other.cluster) {
			b.fail("a node joins the wrong cluster: the settings of %s name %s, which replaces its cluster", m.id, other.id)
		}
	}
}

func (w *world) noteBootstrap(i int) {
	if m := &w.machines[i]; m.setAside || m.cluster != 0 {
		w.book.fail("%s bootstraps an empty cluster, although it has data", m.id)
	}
}

// checkCalm checks what must hold once the nodes have had a few seconds to call each other.
func (w *world) checkCalm() {
	for i := range w.machines {
		a := &w.machines[i]
		if a.running && a.state.Phase == lifecycle.Checking {
			w.book.fail("%s keeps waiting: %s", a.id, a.state.Detail)
		}
		// A node that has lost its cluster in the second of its join has not learned what that one replaces.
		isInformed := a.leader >= 0 || w.book.founder[a.cluster] == a.incarnation
		for k := range w.machines {
			if b := &w.machines[k]; w.linked(i, k) && a.cluster != b.cluster && b.cluster != 0 && w.book.served.has(a.cluster) && isInformed {
				w.checkPair(a, b, w.acknowledges(i) && w.acknowledges(k))
			}
		}
	}
}

// checkPair checks two nodes of different clusters that can reach each other. The cluster of a has served.
func (w *world) checkPair(a, b *machine, bothServe bool) {
	book := &w.book
	isAtMember := a.memberAt(b.address) >= 0 || b.memberAt(a.address) >= 0
	if !isAtMember && !slices.Contains(a.listed, b.address) && !slices.Contains(b.listed, a.address) {
		return
	}
	isReported := a.state.Conflict != "" || b.state.Conflict != ""
	switch {
	case book.must[a.cluster].has(b.cluster) && b.state.Phase != lifecycle.Stopped:
		book.fail("a replaced cluster continues: %s runs beside %s", b.id, a.id)
	case bothServe && !isReported && (isAtMember || book.must[a.cluster]&book.must[b.cluster] != 0):
		book.fail("two clusters serve without a report: those of %s and %s", a.id, b.id)
	}
}
