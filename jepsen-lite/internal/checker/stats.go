package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// Stats count what happened in a run.
type Stats struct {
	Operations int         `json:"operations"`
	ByKind     []KindStats `json:"byKind"`
	Events     int         `json:"events"` // events that watchers received
	// EventsByForm has the same events by the form of the watch.
	EventsByForm map[history.Form]int `json:"eventsByForm"`
	Entries      int                  `json:"entries"`
	Faults       []FaultStats         `json:"faults"`
}

// KindStats counts the outcomes of one kind of request in one workload.
type KindStats struct {
	Workload string       `json:"workload"`
	Kind     history.Kind `json:"kind"`
	// OK, Decided, Fail and Info add up to all requests. Decided counts refusals by the state
	// machine or the call limit: the cluster worked and refused.
	OK      int `json:"ok"`
	Decided int `json:"decided"`
	Fail    int `json:"fail"`
	Info    int `json:"info"`
}

func (k KindStats) total() int { return k.OK + k.Decided + k.Fail + k.Info }

// FaultStats counts how often a fault was injected, and how often its effect was proved.
type FaultStats struct {
	Kind   string `json:"kind"`
	Begun  int    `json:"begun"`
	Proved int    `json:"proved"`
}

func statsOf(h *history.History, l *committedLog) Stats {
	type id struct {
		workload string
		kind     history.Kind
	}
	kinds := map[id]*KindStats{}
	for i := range h.Operations {
		o := &h.Operations[i]
		k := kinds[id{o.Op.Workload, o.Op.Kind}]
		if k == nil {
			k = &KindStats{Workload: o.Op.Workload, Kind: o.Op.Kind}
			kinds[id{o.Op.Workload, o.Op.Kind}] = k
		}
		switch {
		case o.OK():
			k.OK++
		case o.Unknown():
			k.Info++
		case WasServed(o):
			k.Decided++
		default:
			k.Fail++
		}
	}
	s := Stats{Operations: len(h.Operations), EventsByForm: map[history.Form]int{}, Entries: len(l.entries), Faults: faultsOf(h)}
	for _, k := range kinds {
		s.ByKind = append(s.ByKind, *k)
	}
	slices.SortFunc(s.ByKind, func(a, b KindStats) int {
		return cmp.Or(cmp.Compare(a.Workload, b.Workload), cmp.Compare(a.Kind, b.Kind))
	})
	for _, m := range h.Messages {
		s.Events += len(m.What.Events)
		s.EventsByForm[m.What.Form] += len(m.What.Events)
	}
	return s
}

func faultsOf(h *history.History) []FaultStats {
	kinds := map[string]FaultStats{}
	for _, f := range h.Faults {
		k := kinds[f.What.Kind]
		k.Kind = f.What.Kind
		switch {
		case f.What.Phase == history.Begin:
			k.Begun++
		case f.What.Proof != "":
			k.Proved++
		}
		kinds[f.What.Kind] = k
	}
	return slices.SortedFunc(maps.Values(kinds), func(a, b FaultStats) int { return cmp.Compare(a.Kind, b.Kind) })
}

// checkFaults checks that every fault ended and had a proven effect. A fault without an effect is
// not a violation, but leaves the outcome unknown.
func checkFaults(s Stats, floors Floors) Result {
	result := newResult("faults")
	proved := 0
	for _, f := range s.Faults {
		result.Checked += f.Begun
		proved += f.Proved
		if f.Begun != f.Proved {
			result.unknown("%s was made %d times, but had a proven effect only %d times", f.Kind, f.Begun, f.Proved)
		}
	}
	if proved < floors.Faults {
		result.unknown("%d faults had a proven effect; the run needs %d", proved, floors.Faults)
	}
	result.summarize("%d faults of %d kinds, %d of them proved", result.Checked, len(s.Faults), proved)
	return *result
}

// Floors set the minimum activity that a run needs for a meaningful verdict. With the zero value,
// only the built-in minimums apply.
type Floors struct {
	// Operations, Events and Faults are minimums for the whole run.
	Operations, Events, Faults int
	// HistoryEvents is the minimum of events that consumers receive after a position that the node no
	// longer has in memory.
	HistoryEvents int
	// Workloads lists the workloads that must have sent requests. Forms lists the watch forms that
	// must have received events.
	Workloads []string
	Forms     []history.Form
	// PerKind is the minimum of served requests (ok or decided) for each kind in each workload. At
	// least one is always required.
	PerKind int
	// Served is the minimum share of served requests of each kind, from 0 to 1.
	Served float64
	// UnknownMax is the maximum share of changes with unknown outcomes. 0 means 0.05.
	UnknownMax float64
	// GapMax is the longest allowed time without a served change, while one is waiting and there is
	// no fault. 0 means 10 s.
	GapMax time.Duration
	// RefusedMax is the maximum share of changes that fail while there is no fault. 0 means 0.2.
	RefusedMax float64
}

const unknownMaxDefault = 0.05

// checkFloors checks that the run had enough activity. Too little makes the outcome unknown, not
// invalid.
func checkFloors(s Stats, floors Floors) Result {
	s = s.withoutSurges()
	result := newResult("floors")
	result.Checked = s.Operations
	if s.Operations < floors.Operations || s.Operations == 0 {
		result.unknown("%d requests; the run needs %d", s.Operations, max(1, floors.Operations))
	}
	if s.Events < floors.Events {
		result.unknown("%d events; the run needs %d", s.Events, floors.Events)
	}
	for _, name := range floors.Workloads {
		if !slices.ContainsFunc(s.ByKind, func(k KindStats) bool { return k.Workload == name }) {
			result.unknown("%s: nothing was sent", name)
		}
	}
	for _, form := range floors.Forms {
		if s.EventsByForm[form] == 0 {
			result.unknown("no watcher received an event as %s", form)
		}
	}
	var changes, unknown int
	for _, k := range s.ByKind {
		if !k.Kind.IsRead() {
			changes += k.total()
			unknown += k.Info
		}
		served := k.OK + k.Decided
		if served < max(1, floors.PerKind) || float64(served) < floors.Served*float64(k.total()) {
			result.unknown("%s %s: %d of %d were served", k.Workload, k.Kind, served, k.total())
		}
		if k.OK == 0 {
			result.unknown("%s %s: none was ok", k.Workload, k.Kind)
		}
	}
	unknownMax := cmp.Or(floors.UnknownMax, unknownMaxDefault)
	if float64(unknown) > unknownMax*float64(changes) {
		result.unknown("of %d changes, %d have an unknown outcome: more than %.0f %%", changes, unknown, unknownMax*100)
	}
	result.summarize("%d requests; of %d changes the outcome of %d is unknown (%s)", s.Operations, changes, unknown, percent(unknown, changes))
	return *result
}

// withoutSurges leaves out the requests of crowds. Many of them are meant to fail, and their number
// would hide workloads that did too little.
func (s Stats) withoutSurges() Stats {
	var others []KindStats
	for _, k := range s.ByKind {
		if k.Workload == history.Surge {
			s.Operations -= k.total()
		} else {
			others = append(others, k)
		}
	}
	s.ByKind = others
	return s
}

func percent(part, whole int) string {
	if whole == 0 {
		return "0 %"
	}
	return fmt.Sprintf("%.2f %%", 100*float64(part)/float64(whole))
}
