package checker

import (
	"maps"
	"slices"

	"tally/jepsen-lite/history"
)

// checkAdmitted checks the rate limiters of the Redis workload, without using the log. Each admitted
// call takes a place of its own below the limit. A limiter refuses calls only if all of its places
// may be taken.
func checkAdmitted(h *history.History) Result {
	result := newResult("admitted")
	calls := map[string][]*history.Operation{}
	for i := range h.Operations {
		if o := &h.Operations[i]; workloadGroup(&o.Op, "admitted") != "" && !o.Op.Kind.IsRead() {
			calls[o.Op.Parts[0].Group] = append(calls[o.Op.Parts[0].Group], o)
			result.Checked++
		}
	}
	var greatest int64
	for _, group := range slices.Sorted(maps.Keys(calls)) {
		greatest = max(greatest, checkLimiter(group, calls[group], result))
	}
	result.summarize("%d calls of %d limiters; the greatest limit that was reached is %d", result.Checked, len(calls), greatest)
	return *result
}

// checkLimiter checks the calls of one limiter. It returns the limit if a call was refused, else 0.
func checkLimiter(group string, calls []*history.Operation, result *Result) (reached int64) {
	var limit, admitted, unknown int64
	if most := calls[0].Op.Parts[0].Max; most != nil {
		limit = *most
	}
	holders := map[int64]*history.Operation{}
	for _, o := range calls {
		switch {
		case o.Unknown():
			unknown++
		case o.Reply.Code == outOfBounds:
			reached = limit
		case o.OK() && len(o.Reply.Outcomes[0].Counters) == 1:
			place := o.Reply.Outcomes[0].Counters[0].Value
			if other := holders[place]; other != nil {
				result.violationAt(timeOf(o), "%s and %s both took place %d", describe(o), describe(other), place)
			}
			holders[place] = o
			admitted++
		}
	}
	if admitted > limit {
		result.violation("%s admitted %d calls; its limit is %d", group, admitted, limit)
	}
	if admitted+unknown < reached {
		result.violation("%s refused a call, but admitted at most %d of %d", group, admitted+unknown, limit)
	}
	return reached
}
