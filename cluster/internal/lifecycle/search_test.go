package lifecycle_test

import (
	"flag"
	"fmt"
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

func allEvents() (events []event) {
	add := func(name string, applies func(w *world) bool, apply func(w *world)) {
		events = append(events, event{name, func(w *world) bool {
			if !applies(w) {
				return false
			}
			apply(w)
			w.wait(1)
			return true
		}})
	}
	always := func(*world) bool { return true }
	add("wait", always, func(w *world) { w.wait(4) })
	add("wait long", always, func(w *world) { w.wait(20) })
	for i := range machineCount {
		name := fmt.Sprint(" n", i+1)
		runs := func(w *world) bool { return w.machines[i].running }
		isFree := func(w *world) bool { // its address
			return runs(w) || !slices.ContainsFunc(w.machines[:], func(m machine) bool { return m.running && m.address == w.machines[i].address })
		}
		hasData := func(w *world) bool { return isFree(w) && w.machines[i].cluster != 0 }
		add("stop"+name, runs, func(w *world) { w.machines[i].running = false })
		add("start"+name, func(w *world) bool { return isFree(w) && (i != spare || hasData(w)) }, func(w *world) { w.start(i) })
		add("set aside"+name, hasData, func(w *world) { w.setAside(i) })
		add("restore"+name, isFree, func(w *world) { w.beginCluster(i, false, 0) })
		add("recover"+name, hasData, func(w *world) { w.beginCluster(i, true, 0) })
		add("isolate"+name, func(w *world) bool { return w.cut[i] == 0 }, func(w *world) {
			for k := range machineCount {
				w.cutLink(i, k)
			}
		})
		isRestored := func(w *world) bool { return runs(w) && w.machines[i].cluster > production }
		add("crash before a save"+name, isRestored, func(w *world) { w.machines[i].crash = beforeSave })
		add("crash after a save"+name, isRestored, func(w *world) { w.machines[i].crash = afterSave })
		events = append(events, event{"remove" + name, func(w *world) bool {
			for at := range w.machines {
				if position := w.machines[at].memberAt(addresses[i]); position >= 0 && w.remove(at, position) {
					w.wait(1)
					return true
				}
			}
			return false
		}})
		for k := i + 1; k < spare; k++ {
			add(fmt.Sprint("cut", name, " n", k+1), func(w *world) bool { return w.cut[i]&(1<<k) == 0 }, func(w *world) { w.cutLink(i, k) })
		}
	}
	add("heal", func(w *world) bool { return w.cut != [machineCount]machineSet{} }, func(w *world) { w.cut = [machineCount]machineSet{} })
	add("restore n1 with a fast clock", always, func(w *world) { w.beginCluster(0, false, time.Hour) })
	spareServes := func(w *world) bool { return w.book.served.has(w.machines[spare].cluster) }
	add("n4 gets the address of n3", func(w *world) bool { return spareServes(w) && !w.machines[2].running }, func(w *world) {
		w.machines[spare].address = addresses[2]
		w.start(spare)
	})
	add("n4 gets --join", func(w *world) bool { return spareServes(w) && w.machines[spare].running }, func(w *world) {
		w.machines[spare].layout = "join"
		w.start(spare)
	})
	return events
}

func (w *world) cutLink(i, k int) {
	if i != k {
		w.cut[i] |= 1 << k
		w.cut[k] |= 1 << i
	}
}

// situations are where the search begins. Each takes too many events for it to get there by itself.
var situations = []string{
	"",
	"restore n3, wait",                   // a copy waits beside production
	"stop n2, stop n3, recover n1",       // the wait is about to end
	"stop n2, stop n3, recover n1, wait", // the lost machines may return
	"stop n2, stop n3, restore n1, wait, cut n1 n2",
	"isolate n1, restore n1, wait",
	"restore n4, wait", // a test machine
	"set aside n2, set aside n3, restore n1 with a fast clock, start n2, start n3, wait, stop n2, stop n3",
}

type search struct {
	events   []event
	repaired map[string]bool
	visited  int
}

// run returns the first sequence that breaks a law, with the problem, or "".
func (s *search) run(layout, situation string, off, depth int) string {
	w := newWorld(layout, off)
	for name := range strings.SplitSeq(situation, ", ") {
		at := slices.IndexFunc(s.events, func(e event) bool { return e.name == name })
		if name != "" && (at < 0 || !s.events[at].apply(&w)) {
			panic("the event does not apply: " + name)
		}
	}
	if problem := s.visit(&w, depth); problem != "" {
		return situation + problem
	}
	return ""
}

func (s *search) visit(w *world, depth int) string {
	s.visited++
	later := *w
	later.wait(5)
	later.checkCalm()
	if key := later.summary(); !s.repaired[key] && w.off == 0 {
		s.repaired[key] = true
		later.repair()
	}
	if later.book.problem != "" {
		return ": " + later.book.problem
	}
	if depth == 0 {
		return ""
	}
	for _, e := range s.events {
		next := *w
		if !e.apply(&next) {
			continue
		}
		if problem := s.visit(&next, depth-1); problem != "" {
			return ", " + e.name + problem
		}
	}
	return ""
}

// summary describes what is left of a world once the operator has started all machines.
func (w *world) summary() string {
	var text []byte
	for i := range w.machines {
		m := &w.machines[i]
		text = fmt.Append(text, m.layout, m.address, m.cluster, m.servers, len(m.known), m.former, m.record, i == spare && m.running)
	}
	return string(text)
}

func newSearch() *search { return &search{events: allEvents(), repaired: map[string]bool{}} }

// TestSearch tries every short sequence of events in each situation. After each event, it checks the laws,
// and that an operator can repair the cluster.
func TestSearch(t *testing.T) {
	layouts := []string{"initial-cluster", "join", "peers"}
	for i, situation := range situations {
		for k, layout := range layouts {
			t.Run(layout+"/"+situation, func(t *testing.T) {
				t.Parallel()
				events, s := *depth, newSearch()
				if events == 0 && i%len(layouts) == k {
					events = 2
				} else if events == 0 {
					events = need.ByTier(1, 2)
				}
				if problem := s.run(layout, situation, 0, events); problem != "" {
					t.Error(problem)
				}
				t.Logf("%d sequences", s.visited)
			})
		}
	}
}

func TestSearchFailsWithoutAnyOneLaw(t *testing.T) {
	for law, situation := range map[int]string{1: situations[1], 2: situations[6], 3: situations[4], 4: situations[2], 5: situations[6]} {
		if problem := newSearch().run("initial-cluster", situation, law, 2); !strings.Contains(problem, fmt.Sprintf(": law %d:", law)) {
			t.Errorf("without law %d, the search finds %q", law, problem)
		}
	}
}
