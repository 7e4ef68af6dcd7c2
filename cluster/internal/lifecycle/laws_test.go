package lifecycle_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tally/cluster/internal/lifecycle"
)

// book is what the operator knows: the commands that were typed, and what the machines have done. It reads none
// of the nodes' records.
type book struct {
	// By cluster:
	declared [32][]string // the row "replaces" that its command has printed
	began    [32]uint64   // its first index, which is the time by the clock that its command has read
	founder  [32]string   // the incarnation of its restored or recovered node
	served   [32]bool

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

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(id string) bool { return slices.Contains(b, id) })
}

func (b *book) names(cluster, old int) bool { return slices.Contains(b.declared[cluster], short(old)) }

// replaces reports whether the command of a cluster has named another one, or the same one as an earlier command.
func (b *book) replaces(cluster, old int) bool {
	return b.names(cluster, old) || !b.names(old, cluster) && overlap(b.declared[cluster], b.declared[old]) && b.began[cluster] > b.began[old]
}

// noteCommand checks that the newest cluster replaces exactly the typed IDs. Without IDs, it must replace the
// cluster that has run here last, all that this one has replaced, and none that has no data here.
func (w *world) noteCommand(i int, typed lifecycle.Purpose, replaces []string, began uint64) {
	b, m := &w.book, &w.machines[i]
	b.declared[w.clusters], b.began[w.clusters], b.founder[w.clusters] = replaces, began, m.incarnation
	isRight := slices.Equal(replaces, typed.IDs)
	if typed.Replace && len(typed.IDs) == 0 {
		last := m.residents()[0]
		isSpared := func(id string) bool { return !slices.Contains(replaces, id) }
		isRight = !isSpared(last.ID) && !slices.ContainsFunc(last.Replaces, isSpared) && !slices.ContainsFunc(replaces, func(id string) bool {
			return !slices.ContainsFunc(m.residents(), func(r lifecycle.Resident) bool { return r.ID == id })
		})
	}
	if !isRight || typed.Replace && m.cluster != 0 && !slices.Contains(replaces, short(m.cluster)) {
		b.fail("the command replaces other clusters than it was told: %v for %+v", replaces, typed)
	}
}

// noteRefusal checks the commands that a refusal offers.
func (w *world) noteRefusal(i int, typed lifecycle.Purpose, err error) {
	m := &w.machines[i]
	doubt, _ := errors.AsType[*lifecycle.PurposeError](err)
	for _, ids := range doubt.Choices {
		w.checkOffer(m, ids)
	}
	if _, err := (lifecycle.Purpose{Copy: true, NamesOthers: typed.NamesOthers}).Resolve(m.origin()); doubt.MayCopy != (err == nil) {
		w.book.fail("an offer is wrong: the refusal offers a copy: %t, and --copy returns %v", doubt.MayCopy, err)
	}
	if here := m.residents(); len(here) > 0 && doubt.Choices[0][0] != here[0].ID {
		w.book.fail("an offer is wrong: %v comes before %s, which has run here last", doubt.Choices[0], here[0].ID)
	}
}

func (w *world) checkOffer(m *machine, ids []string) {
	if replaces, err := naming(ids...).Resolve(m.origin()); !slices.Equal(replaces, ids) {
		w.book.fail("an offer is wrong: --replace=%v returns %v, %v", ids, replaces, err)
	}
}

// isDeclaredReplaced reports whether a cluster that replaces this one has served.
func (w *world) isDeclaredReplaced(old int) bool {
	for cluster := range w.clusters + 1 {
		if w.book.served[cluster] && w.book.replaces(cluster, old) {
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
	case isStopped && b.served[m.cluster] && !w.isDeclaredReplaced(m.cluster):
		b.fail("a cluster stops that nobody has replaced: %s", m.state.Detail)
	case isStopped && b.stopped[i] != m.incarnation:
		b.stopped[i] = m.incarnation
		for _, offer := range strings.Split(m.state.Advice, "tally recover --data-dir /data --replace=")[1:] {
			ids, _, _ := strings.Cut(offer, `"`)
			w.checkOffer(m, strings.Split(ids, ","))
		}
	case isStopped:
	case !m.state.Refuses():
		b.served[m.cluster], b.settings[i] = true, m.named()
	case b.served[m.cluster] && !w.hasNewSettings(i):
		b.fail("a cluster stops that nobody has replaced: %s", m.state.Detail)
	}
	for cluster := range w.clusters + 1 {
		if cluster > 0 && m.state.Replaces(clusterIDs[cluster]) && !b.replaces(m.cluster, cluster) {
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
	if m := &w.machines[i]; w.book.served[m.cluster] && !w.hasNewSettings(i) {
		w.book.fail("a cluster stops that nobody has replaced: %s exits", m.id)
	}
}

// noteJoin checks step 3: a node joins the restored node that its settings name, and not a copy beside it.
func (w *world) noteJoin(i, cluster int) {
	b, m := &w.book, &w.machines[i]
	replacesOwn := func(cluster int) bool {
		return slices.ContainsFunc(m.folders, func(old lifecycle.Resident) bool {
			return slices.Contains(b.declared[cluster], old.ID) || overlap(b.declared[cluster], old.Replaces)
		})
	}
	for _, address := range m.named() {
		k := w.dial(i, address)
		if k < 0 || m.cluster != 0 || replacesOwn(cluster) {
			continue
		}
		if other := &w.machines[k]; b.founder[other.cluster] == other.incarnation && replacesOwn(other.cluster) {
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
		for k := range w.machines {
			if b := &w.machines[k]; w.linked(i, k) && a.cluster != b.cluster && b.cluster != 0 && w.book.served[a.cluster] && w.isInformed(a) {
				w.checkPair(a, b, w.acknowledges(i) && w.acknowledges(k))
			}
		}
	}
}

// isInformed is false for a node that may have lost its cluster in the second of its join, before it has learned
// what that cluster replaces.
func (w *world) isInformed(m *machine) bool {
	return m.leader >= 0 || w.book.founder[m.cluster] == m.incarnation
}

// checkPair checks two nodes of different clusters that can reach each other. The cluster of a has served.
func (w *world) checkPair(a, b *machine, bothServe bool) {
	book := &w.book
	isAtMember := a.memberAt(b.address) >= 0 || b.memberAt(a.address) >= 0
	if !isAtMember && !slices.Contains(a.listed, b.address) && !slices.Contains(b.listed, a.address) {
		return
	}
	mustStop := book.names(a.cluster, b.cluster) || book.replaces(a.cluster, b.cluster) && w.isInformed(b)
	switch {
	case mustStop && b.state.Phase != lifecycle.Stopped:
		book.fail("a replaced cluster continues: %s runs beside %s", b.id, a.id)
	case bothServe && isAtMember && a.state.Conflict == "" && b.state.Conflict == "":
		book.fail("two clusters serve without a report: those of %s and %s", a.id, b.id)
	}
}
