package report

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"tally/jepsen-lite/history"
)

// fault is one fault from its start to its end.
type fault struct {
	Kind       string
	Targets    []string
	Begin, End time.Duration
	Detail     string
	Proof      string
	Trouble    string // why there is no proof
}

// Duration is how long the fault lasted, including its healing.
func (f fault) Duration() time.Duration { return f.End - f.Begin }

// faultsOf joins the starts and ends of faults, sorted by start. A fault without an end lasts until
// the end of the history and has no proof.
func faultsOf(h *history.History) []fault {
	var list []fault
	open := map[string]int{} // by kind, because faults of the same kind never overlap
	for _, f := range h.Faults {
		if f.What.Phase == history.Begin {
			open[f.What.Kind] = len(list)
			list = append(list, fault{Kind: f.What.Kind, Targets: f.What.Targets, Begin: f.At, End: h.Duration, Detail: f.What.Detail, Trouble: "it has no end"})
			continue
		}
		if at, found := open[f.What.Kind]; found {
			list[at].End, list[at].Proof, list[at].Trouble = f.At, f.What.Proof, f.What.Detail
			delete(open, f.What.Kind)
		}
	}
	return list
}

// faultKind has all faults of one kind.
type faultKind struct {
	Kind           string
	Begun, Proved  int
	Total, Longest time.Duration
	Faults         []fault
}

func faultKinds(faults []fault) []faultKind {
	byKind := map[string]*faultKind{}
	var kinds []*faultKind
	for _, f := range faults {
		k := byKind[f.Kind]
		if k == nil {
			k = &faultKind{Kind: f.Kind}
			byKind[f.Kind] = k
			kinds = append(kinds, k)
		}
		k.Begun++
		if f.Proof != "" {
			k.Proved++
		}
		k.Total += f.Duration()
		k.Longest = max(k.Longest, f.Duration())
		k.Faults = append(k.Faults, f)
	}
	slices.SortFunc(kinds, func(a, b *faultKind) int { return cmp.Compare(a.Kind, b.Kind) })
	list := make([]faultKind, len(kinds))
	for i, k := range kinds {
		list[i] = *k
	}
	return list
}

// families returns the families of faults in the order of the legend. The style sheet has their
// colours.
func families() []string { return []string{"process", "network", "disk", "clock", "members"} }

// family returns what the fault affects, one of families.
func (f fault) family() string {
	for _, family := range []struct{ name, prefixes string }{
		{"process", "kill- pause- rolling-"},
		{"disk", "power- disk- slow-disk stall-disks"},
		{"clock", "clock-"},
		{"members", "member- old-data- snapshot- hand- recover- restore-"},
	} {
		for prefix := range strings.FieldsSeq(family.prefixes) {
			if strings.HasPrefix(f.Kind, prefix) {
				return family.name
			}
		}
	}
	return "network"
}
