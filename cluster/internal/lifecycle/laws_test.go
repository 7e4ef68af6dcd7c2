package lifecycle_test

import (
	"fmt"
	"slices"

	"tally/cluster/internal/lifecycle"
	"tally/counter"
)

// book is what an observer knows who sees all machines. It shares nothing with the nodes' records.
type book struct {
	lay    [machineCount]clusterSet // the clusters whose data has lain in each directory
	heard  [32][machineCount]bool   // by restored cluster and address: an old node that has not come back
	served clusterSet               // the clusters that have ended their wait
	// must has the clusters that each cluster was certainly meant to replace. may adds those that it has
	// learned of in other ways, such as from the cluster from which it was recovered.
	must, may [32]clusterSet
	source    [32]clusterSet // the cluster from which the data of each restore came
	named     [32][]string   // the addresses in the settings of each restore
	problem   string
}

func (b *book) fail(format string, arguments ...any) {
	if b.problem == "" {
		b.problem = fmt.Sprintf(format, arguments...)
	}
}

func (w *world) noteSetAside(i int) { w.book.lay[i] |= 1 << w.machines[i].cluster }

// noteJoin counts the former clusters of a machine that the restore has named, and otherwise only the source.
func (w *world) noteJoin(i, cluster int) {
	b := &w.book
	if b.may[cluster] |= b.lay[i]; slices.Contains(b.named[cluster], w.machines[i].address) {
		b.must[cluster] |= b.lay[i]
	}
	b.must[cluster] |= b.lay[i] & b.source[cluster]
}

func (w *world) noteRestore(i, cluster, source int) {
	b, m := &w.book, &w.machines[i]
	b.source[cluster] = 1 << source
	w.noteSetAside(i)
	b.must[cluster], b.may[cluster], b.named[cluster] = b.lay[i], b.must[m.cluster]|b.may[m.cluster], m.named()
	for k := range w.machines {
		if other := &w.machines[k]; k != i && slices.Contains(m.named(), other.address) {
			b.must[cluster] |= 1 << other.cluster
		}
	}
}

// noteHeard follows what a node that has never served has heard.
func (w *world) noteHeard(i int, f lifecycle.Facts) {
	b, own := &w.book, w.machines[i].cluster
	if own <= production || b.served.has(own) {
		return
	}
	for _, a := range slices.Concat(f.Hellos, f.Calls) {
		at, other := slices.Index(addresses, a.Address), slices.Index(clusterIDs, a.Hello.ClusterID)
		if at >= 0 && a.Err == nil && a.Contact != lifecycle.Asks {
			b.heard[own][at] = other != 0 && other != own
		}
		b.may[own] |= 1 << other
	}
}

// observe checks the laws that hold at every moment.
func (w *world) observe() {
	b := &w.book
	for i := range w.machines {
		m := &w.machines[i]
		if !m.running {
			continue
		}
		if m.state.Phase == lifecycle.Waiting && b.served.has(m.cluster) {
			b.fail("law 4: %s waits again, although it has served", m.id)
		}
		if m.state.Phase == lifecycle.Replaced && !w.hasSuccessor(m.cluster) {
			b.fail("law 2: no cluster was meant to replace that of %s, which says: %s", m.id, m.state.Detail)
		}
		if m.state.Phase == lifecycle.Misplaced && len(m.servers) > 1 {
			b.fail("law 5: one node's settings stop a member of a larger cluster")
		}
		if m.cluster != 0 && m.state.Phase != lifecycle.Waiting && !b.served.has(m.cluster) {
			b.served |= 1 << m.cluster
			if slices.Contains(b.heard[m.cluster][:], true) {
				b.fail("law 1: %s no longer waits, although an old node has not come back", m.id)
			}
		}
	}
}

func (w *world) hasSuccessor(old int) bool {
	for cluster := range w.clusters + 1 {
		if cluster != old && (w.book.must[cluster] | w.book.may[cluster]).has(old) {
			return true
		}
	}
	return false
}

// checkCalm checks the laws that hold once the nodes have had a few seconds to call each other.
func (w *world) checkCalm() {
	for i := range w.machines {
		for k := range w.machines {
			a, b := &w.machines[i], &w.machines[k]
			if !w.linked(i, k) || a.cluster == b.cluster || a.cluster == 0 || b.cluster == 0 {
				continue
			}
			isNamed := slices.Contains(w.book.named[a.cluster], b.address)
			if a.layout == "join" && len(a.known) == 1 && slices.Contains(a.named(), b.address) && !isNamed && w.acknowledges(i) {
				w.book.fail("law 5: %s serves, although --join names the cluster of %s", a.id, b.id)
			}
			knowEachOther := isNamed || b.memberAt(a.address) >= 0
			if w.book.must[a.cluster].has(b.cluster) && knowEachOther && w.acknowledges(i) && b.leader >= 0 && w.acknowledges(b.leader) {
				w.book.fail("law 3: the clusters of %s and %s both acknowledge writes", a.id, b.id)
			}
		}
	}
}

// repair acts as an operator who mends the network, starts the three machines, and then follows the nodes'
// messages and the manual. It fails unless the three end as the members of one cluster.
func (w *world) repair() {
	w.cut = [machineCount]machineSet{}
	if m := &w.machines[spare]; m.address != addresses[spare] || m.layout != "alone" {
		m.running = false // the test is over
	}
	for i := range w.machines {
		w.machines[i].crash = never
		if i != spare && !w.machines[i].running {
			w.start(i)
		}
	}
	for range 12 {
		for range 3 {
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
	for i := range spare {
		if m := &w.machines[i]; !w.acknowledges(i) || m.state.Reason != "" || !w.reaches(0, i) || w.count(i) != len(m.servers) {
			return false
		}
	}
	return true
}

func (w *world) followAdvice() {
	empty := func(i int) { w.setAside(i); w.start(i) }
	first := func(matches func(i int, m *machine) bool) int {
		for i := range spare {
			if matches(i, &w.machines[i]) {
				return i
			}
		}
		return -1
	}
	says := func(reasons ...counter.Reason) int {
		return first(func(_ int, m *machine) bool { return m.running && slices.Contains(reasons, m.state.Reason) })
	}
	waiting, stopped := says(counter.ReasonOldCluster), says(counter.ReasonReplaced, counter.ReasonWrongCluster, counter.ReasonSettings)
	serving, survivor := first(func(i int, _ *machine) bool { return w.acknowledges(i) }), first(func(_ int, m *machine) bool { return m.cluster != 0 })
	switch {
	case waiting >= 0:
		for _, old := range w.machines[waiting].state.Record.Heard {
			if k := w.dial(waiting, old.Address); k >= 0 && k != waiting {
				empty(k)
			} else {
				w.beginCluster(waiting, true, 0)
			}
		}
	case stopped >= 0:
		empty(stopped)
	case serving >= 0:
		w.replaceNodes(w.machines[serving].leader)
	case survivor >= 0: // a majority is lost for good
		for i := range spare {
			if i != survivor {
				empty(i)
			}
		}
		w.beginCluster(survivor, true, 0)
	default:
		w.beginCluster(0, false, 0)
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
	for i := range spare {
		if m := &w.machines[i]; !w.reaches(at, i) {
			w.setAside(i)
			m.id = m.incarnation
			if m.layout != "peers" {
				m.layout = "join"
			}
			w.start(i)
		}
	}
}
