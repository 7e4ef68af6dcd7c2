package checker

import (
	"fmt"
	"sort"

	"tally/jepsen-lite/history"
)

func describeView(v *history.Timed[history.View], shown *history.Shown) string {
	return fmt.Sprintf("%s (through %s at %v), in the part %v,", v.What.Viewer, v.What.Node, v.At, shown.Part)
}

// viewQueries returns a query for each result that a viewer was shown. It must be the state at its
// revision, or at that of the whole view if there is one. The replay checks it.
func viewQueries(h *history.History, result *Result) (queries []query) {
	for i := range h.Views {
		v := &h.Views[i]
		for k := range v.What.Results {
			shown := &v.What.Results[k]
			revision := shown.Revision
			if v.What.Revision != 0 {
				revision = v.What.Revision
			}
			if revision != shown.Revision && !v.What.Final {
				result.violationAt(v.At, "%s has revision %d in a reply of revision %d", describeView(v, shown), shown.Revision, revision)
			}
			queries = append(queries, query{revision, func(r *replay) {
				want := r.reading(&shown.Part)
				for key, c := range want.Contributions {
					if v.What.Live {
						c.ExpiresMs = 0
					}
					want.Contributions[key] = c
				}
				if !shown.Outcome.Equal(want) {
					result.violationAt(v.At, "%s shows %v; at revision %d the state was %v", describeView(v, shown), shown.Outcome, revision, want)
				}
			}})
		}
	}
	return queries
}

// checkViews checks that no result is older than what any client had seen before its request, that
// the results of a viewer never go back, and that each node has a stream with the final values.
func checkViews(h *history.History, result *Result) {
	all := moments(h)
	known := make([]uint64, len(all)+1) // known[n] is the greatest revision of the first n moments
	for n, m := range all {
		if known[n+1] = max(known[n], m.revision); m.op != nil && m.isReturn {
			known[n+1] = max(known[n], revisionOf(m.op))
		}
	}
	newest, finals := map[string]uint64{}, 0
	for i := range h.Views {
		v := &h.Views[i]
		if v.What.Malformed != "" {
			result.violationAt(v.At, "%s got a malformed message from %s: %s", v.What.Viewer, v.What.Node, v.What.Malformed)
		}
		if v.What.Final {
			finals++
			continue
		}
		before := known[sort.Search(len(all), func(n int) bool { return all[n].at >= v.What.Sent })]
		for k := range v.What.Results {
			shown := &v.What.Results[k]
			part := fmt.Sprint(v.What.Viewer, shown.Part)
			if shown.Revision < newest[part] {
				result.violationAt(v.At, "%s goes back from revision %d to %d", describeView(v, shown), newest[part], shown.Revision)
			} else if shown.Revision < before {
				result.violationAt(v.At, "%s has the old revision %d, although a client had seen %d before the request", describeView(v, shown), shown.Revision, before)
			}
			newest[part] = shown.Revision
			result.Checked++
		}
	}
	if usesWorkload(h, "query") && finals < max(1, len(finalNodes(h))) {
		result.unknown("%d streams were open at the last change; the run needs one on each node", finals)
	}
	result.summarize("%d results in %d replies and messages; %d streams with the final values", result.Checked, len(h.Views), finals)
}
