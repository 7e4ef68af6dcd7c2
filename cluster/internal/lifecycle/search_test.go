package lifecycle_test

import (
	"flag"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/need"
)

var depth = flag.Int("depth", 0, "the number of events that the search adds to each situation")

// An event changes a world, or returns false if it does not apply.
type event struct {
	name  string
	apply func(w *world) bool
}

type eventList []event

// add adds an event, after which a second passes.
func (l *eventList) add(name string, applies func(w *world) bool, apply func(w *world)) {
	*l = append(*l, event{name, func(w *world) bool {
		if !applies(w) {
			return false
		}
		apply(w)
		w.wait(1)
		return true
	}})
}

func allEvents() (l eventList) {
	l.add("wait", func(*world) bool { return true }, func(w *world) { w.wait(4) })
	l.add("heal", func(w *world) bool { return w.cut != [machineCount]machineSet{} }, func(w *world) { w.cut = [machineCount]machineSet{} })
	l.add("the clock is behind", func(w *world) bool { return w.behind == 0 && w.clusters > production }, func(w *world) { w.behind = time.Hour })
	for i := range machineCount {
		l.addCommands(i)
		l.addFaults(i)
	}
	l.addMoves()
	return l
}

// addCommands adds what the operator can type on a machine, with the right flag or a wrong one. A is the ID
// of the first cluster, from which the backup comes, and OWN that of the machine's data.
func (l *eventList) addCommands(i int) {
	name := fmt.Sprint(" n", i+1)
	isFree := func(w *world) bool { // its address
		return w.machines[i].running || !slices.ContainsFunc(w.machines[:], func(m machine) bool { return m.running && m.address == w.machines[i].address })
	}
	hasData := func(w *world) bool { return isFree(w) && w.machines[i].cluster != 0 }
	l.add("start"+name, isFree, func(w *world) { w.start(i) })
	l.add("set aside"+name, hasData, func(w *world) { w.setAside(i) })
	l.add("restore"+name+" --replace", isFree, func(w *world) { w.restore(i, asReplace) })
	l.add("restore"+name+" --replace=A", isFree, func(w *world) { w.restore(i, naming(short(production))) })
	isLater := func(w *world) bool { return hasData(w) && w.machines[i].cluster != production }
	l.add("restore"+name+" --replace=OWN", isLater, func(w *world) { w.restore(i, naming(short(w.machines[i].cluster))) })
	l.add("recover"+name+" --replace=A", isLater, func(w *world) { w.recover(i, naming(short(production))) })
	l.add("restore"+name+" --copy", isFree, func(w *world) { w.restore(i, asCopy) })
	l.add("recover"+name+" --replace", hasData, func(w *world) { w.recover(i, asReplace) })
	l.add("recover"+name+" as offered", hasData, func(w *world) { w.replace(i) })
	l.add("recover"+name+" --copy", func(w *world) bool { return hasData(w) && w.machines[i].listed == nil }, func(w *world) { w.recover(i, asCopy) })
}

func (l *eventList) addFaults(i int) {
	name := fmt.Sprint(" n", i+1)
	runs := func(w *world) bool { return w.machines[i].running }
	l.add("stop"+name, runs, func(w *world) { w.machines[i].running = false })
	l.add("new disk"+name, func(w *world) bool { return w.machines[i].cluster != 0 }, func(w *world) { w.wipe(i) })
	l.add("isolate"+name, func(w *world) bool { return runs(w) && w.cut[i] == 0 }, func(w *world) {
		for k := range machineCount {
			w.cutLink(i, k)
		}
	})
	maySave := func(w *world) bool { return runs(w) && w.clusters > production }
	l.add("crash before a save"+name, maySave, func(w *world) { w.machines[i].crash = beforeSave })
	l.add("crash after a save"+name, maySave, func(w *world) { w.machines[i].crash = afterSave })
	for k := i + 1; k < spare; k++ {
		l.add(fmt.Sprint("cut", name, " n", k+1), func(w *world) bool { return w.cut[i]&(1<<k) == 0 }, func(w *world) { w.cutLink(i, k) })
	}
}

// addMoves adds the events that give a machine another role. None of them updates the settings of the others.
func (l *eventList) addMoves() {
	const n3, n4 = 2, spare
	isApart := func(w *world) bool { return w.machines[n4].address == addresses[n4] }
	isTest := func(w *world) bool { return isApart(w) && !w.machines[n4].isHome && w.machines[n4].cluster != 0 }
	canRemove := func(w *world) bool { trial := *w; return trial.removeNode(addresses[n3]) }
	leave := func(w *world) { w.setAside(n3); w.configure(n3, "alone"); w.machines[n3].isHome = false }
	l.add("remove n3", canRemove, func(w *world) { w.removeNode(addresses[n3]) })
	l.add("replace n3 with n4", func(w *world) bool { return isApart(w) && canRemove(w) }, func(w *world) {
		w.removeNode(addresses[n3])
		leave(w)
		w.machines[n4].isHome = true
		w.joinAnew(n4, addresses[:n3]...)
	})
	l.add("n3 becomes a test machine", func(w *world) bool { return w.machines[n3].isHome }, leave)
	l.add("n3 moves to the cluster of n4", isTest, func(w *world) { leave(w); w.joinAnew(n3, addresses[n4]) })
	l.add("n4 gets the address of n3", func(w *world) bool { return isTest(w) && !w.machines[n3].running }, func(w *world) { w.move(n4, addresses[n3]) })
	for _, layout := range layouts {
		name, configure := "n4 gets --"+layout+" n1 n2 n4", func(w *world) { w.configure(n4, layout, addresses[0], addresses[1], addresses[n4]) }
		l.add(name, func(w *world) bool { return isApart(w) && !w.machines[n4].isHome && !isTest(w) }, configure)
		l.add(name+" and restarts", isTest, func(w *world) { configure(w); w.start(n4) })
	}
}

func (w *world) cutLink(i, k int) {
	if i != k {
		w.cut[i] |= 1 << k
		w.cut[k] |= 1 << i
	}
}

// layouts are the ways in which the settings name other nodes.
var layouts = []string{"initial-cluster", "join", "peers"}

// The search begins in these situations. Each takes too many events for it to get there by itself.
const (
	healthy          = ""
	firstCheck       = "stop n2, stop n3, recover n1 --replace"
	lostMayReturn    = "stop n2, stop n3, recover n1 --replace, wait"
	lostHaveReturned = "stop n2, stop n3, recover n1 --replace, wait, start n2, start n3"
	partition        = "isolate n1, restore n1 --replace, wait"
	restoredEarlier  = "set aside n2, set aside n3, restore n1 --replace, start n2, start n3, wait"
	recoveredEarlier = "set aside n2, set aside n3, recover n1 --replace, start n2, start n3, wait, wait"
	olderBackup      = recoveredEarlier + ", stop n2, stop n3, new disk n1, restore n1 --replace=A, wait, start n2"
	wrongClock       = recoveredEarlier + ", the clock is behind, stop n2, stop n3, new disk n1, restore n1 --replace=A, wait, start n2"
	staging          = "restore n4 --copy, wait"
	trial            = "start n4, wait"
	mistakenTest     = "restore n4 --replace=A, wait"
	outdated         = "replace n3 with n4, restore n3 --copy, wait"
	stepThree        = outdated + ", set aside n2, set aside n4, restore n1 --replace"
	allDisksLost     = "new disk n1, new disk n2, new disk n3, start n2, start n3"
)

var situations = []string{
	healthy, firstCheck, lostMayReturn, lostHaveReturned, partition, restoredEarlier, staging, trial, mistakenTest, outdated, stepThree, allDisksLost,
	olderBackup, wrongClock,
}

// calmAfter is the number of seconds after a start in which the clusters must have found each other. A restored
// node checks for three. Then one each passes until a node has joined it, has learned what its cluster replaces,
// and has told the old nodes.
const calmAfter = 3 + 1 + 1 + 1

type search struct {
	events   []event
	order    order
	repaired map[string]bool
	visited  int
}

// arrange returns the world after a list of events.
func (s *search) arrange(layout, events string, planted bug) world {
	w := newWorld(layout, planted)
	w.order = s.order
	for name := range strings.SplitSeq(events, ", ") {
		at := slices.IndexFunc(s.events, func(e event) bool { return e.name == name })
		if name != "" && (at < 0 || !s.events[at].apply(&w)) {
			panic("the event does not apply: " + name)
		}
	}
	return w
}

// run returns the first sequence that breaks a law, with the problem, or "".
func (s *search) run(layout, situation string, planted bug, depth int) string {
	w := s.arrange(layout, situation, planted)
	if problem := s.visit(&w, depth); problem != "" {
		return situation + problem
	}
	return ""
}

func (s *search) visit(w *world, depth int) string {
	s.visited++
	later := *w
	later.wait(calmAfter)
	if later.clusters > production && !later.hasJustStarted() {
		later.checkCalm()
	}
	if key := later.summary(); !s.repaired[key] && w.bug == noBug {
		s.repaired[key] = true
		later.repair()
	}
	if later.book.problem != "" {
		return ": " + later.book.problem
	}
	if depth == 0 {
		return ""
	}
	var tried []*world // many commands are refused, or mean the same
	for _, e := range s.events {
		next := *w
		if !e.apply(&next) || slices.ContainsFunc(tried, func(other *world) bool { return reflect.DeepEqual(other, &next) }) {
			continue
		}
		tried = append(tried, &next)
		if problem := s.visit(&next, depth-1); problem != "" {
			return ", " + e.name + problem
		}
	}
	return ""
}

// hasJustStarted reports whether a crash has disturbed the last seconds.
func (w *world) hasJustStarted() bool {
	return slices.ContainsFunc(w.machines[:], func(m machine) bool { return m.running && w.now.Sub(m.started).Seconds() < calmAfter })
}

// summary describes what is left of a world once the operator has restarted all machines.
func (w *world) summary() string {
	var text []byte
	for _, i := range w.home() {
		m := &w.machines[i]
		text = fmt.Append(text, i, m.layout, m.cluster, len(m.servers), len(m.known), m.setAside, m.folders, m.state.Reason, m.state.Record.Replaces)
	}
	return string(text)
}

func newSearch() *search { return &search{events: allEvents(), repaired: map[string]bool{}} }

// TestSearch tries every short sequence of events in each situation. It checks each decision against what the
// operator has declared, and after each event that an operator can repair the cluster.
func TestSearch(t *testing.T) {
	gcPercent := debug.SetGCPercent(1000) // the heap is so small that collections would take a third of the time
	t.Cleanup(func() { debug.SetGCPercent(gcPercent) })
	for i, situation := range situations {
		variants := len(layouts) * len(orders)
		for k := range variants {
			layout, order := layouts[k%len(layouts)], orders[k/len(layouts)]
			t.Run(fmt.Sprint(layout, "/", order, "/", situation), func(t *testing.T) {
				t.Parallel()
				events, s := *depth, newSearch()
				if s.order = order; events == 0 {
					events = need.ByTier(1, 2)
				}
				if i%variants != k && (events > 1 || i%len(orders) != k/len(layouts)) { // some variants go deeper than the others
					events--
				}
				if problem := s.run(layout, situation, noBug, events); problem != "" {
					t.Error(problem)
				}
				t.Logf("%d sequences", s.visited)
			})
		}
	}
}

// Only the deepest search reaches these sequences.
func TestLongSequences(t *testing.T) {
	for _, events := range []string{
		"restore n4 --replace=A, crash before a save n4, n3 moves to the cluster of n4", // it needs all of calmAfter
		stepThree + ", start n2, start n4, restore n1 --replace=A",                      // a majority loses the founder as it joins
	} {
		for _, layout := range layouts {
			if problem := newSearch().run(layout, events, noBug, 0); problem != "" {
				t.Errorf("%s: %s", layout, problem)
			}
		}
	}
}

func TestSearchReachesABootstrap(t *testing.T) {
	for _, layout := range []string{"initial-cluster", "peers"} {
		if w := newSearch().arrange(layout, allDisksLost+", start n1, wait, wait", noBug); w.clusters != production+1 || !w.isWhole() {
			t.Errorf("%s: there have been %d clusters, and n1 says %q", layout, w.clusters, w.machines[0].state.Detail)
		}
	}
}

// A bug is planted in a world, to show that the search finds it.
type bug uint8

const (
	noBug bug = iota
	copiesClaim
	claimsNothing
	siblingsContinue
	inheritsIDs
	forgetsStops
	actsBeforeItSaves
	reportsNothing
	joinsAnyCluster
)

func TestSearchFindsPlantedBugs(t *testing.T) {
	for planted, c := range map[bug]struct{ situation, problem string }{
		copiesClaim:       {staging, "a cluster stops that nobody has replaced"},
		claimsNothing:     {lostMayReturn, "a replaced cluster continues"},
		siblingsContinue:  {olderBackup, "a replaced cluster continues"},
		inheritsIDs:       {mistakenTest, "the command replaces other clusters"},
		forgetsStops:      {lostHaveReturned, "a stop is not final"},
		actsBeforeItSaves: {partition + ", crash before a save n2", "a stop is not final"},
		reportsNothing:    {staging + ", stop n3", "two clusters serve without a report"},
		joinsAnyCluster:   {stepThree, "a node joins the wrong cluster"},
	} {
		if problem := newSearch().run("join", c.situation, planted, 1); !strings.Contains(problem, ": "+c.problem) {
			t.Errorf("with bug %d, the search finds %q", planted, problem)
		}
	}
}
