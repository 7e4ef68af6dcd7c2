package checker

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"tally/jepsen-lite/history"
)

// Partition is a set of groups that porcupine checks on its own. Groups that are changed together
// have the same name up to the dot.
type Partition struct {
	Name       string
	Operations []porcupine.Operation
	Result     porcupine.CheckResult
	// Info is the input of porcupine's visualization.
	Info porcupine.LinearizationInfo
}

// Visualize writes an HTML page that shows the operations and where they have no valid order.
func (p *Partition) Visualize(path string) error {
	return porcupine.VisualizePath(Model(), p.Info, path)
}

// input is the request.
type input struct {
	kind  history.Kind
	parts []history.Part
}

// output is the reply.
type output struct {
	outcomes []history.Outcome // also set for an out-of-bounds refusal
	code     string            // the code of a refusal
	// token is the revision of a change, or the modRevision that a read returned. The model only
	// compares tokens for equality and does not know that revisions have an order.
	token uint64
	// noToken means that the reply to a read had no modRevision.
	noToken bool
}

// beginCluster is the kind of the step with which a new cluster gives all groups its first revision.
const beginCluster history.Kind = "new cluster"

// Model is the sequential specification of a partition.
func Model() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return groups{} },
		Step: func(state, in, out any) (bool, any) { return step(state.(groups), in.(input), out.(output)) },
		Equal: func(a, b any) bool {
			x, y := a.(groups), b.(groups)
			if len(x) != len(y) {
				return false
			}
			for name, g := range x {
				if h, found := y[name]; !found || !g.equal(h) {
					return false
				}
			}
			return true
		},
		Hash:              func(state any) uint64 { return state.(groups).hash() },
		DescribeOperation: func(in, out any) string { return describeStep(in.(input), out.(output)) },
		DescribeState:     func(state any) string { return describeState(state.(groups)) },
	}
}

func step(state groups, in input, out output) (bool, groups) {
	if in.kind == beginCluster {
		return true, state.inNewCluster(out.token)
	}
	if in.kind == history.Read {
		g := state[in.parts[0].Group]
		return (out.noToken || g.modRevision == out.token) && slices.Equal(selected(g.counters, in.parts[0].Keys), out.outcomes[0].Counters), state
	}
	if out.code == "" && (len(out.outcomes) != len(in.parts) || !state.mayAnswer(&in.parts[0], &out.outcomes[0])) {
		return false, state
	}
	after := make(groups, len(state)+len(in.parts))
	maps.Copy(after, state)
	outcomes, code, _, _ := after.change(in.parts, stamp{revision: out.token}, ids{})
	return code == out.code && slices.EqualFunc(outcomes, out.outcomes, history.Outcome.Equal), after
}

// mayAnswer reports whether the first operation of a request can have its outcome in this state.
// porcupine tries many requests that cannot be next, so this check must be cheap.
func (s groups) mayAnswer(p *history.Part, o *history.Outcome) bool {
	g := s[p.Group]
	if p.IfRevision != nil && *p.IfRevision != g.modRevision {
		return false
	}
	for i := range min(len(p.Counters), len(o.Counters)) {
		var old int64
		if at, found := find(g.counters, p.Counters[i].Key); found {
			old = g.counters[at].Value
		}
		if value, _, code := compute(p, old, p.Counters[i].Value); code != "" || value != o.Counters[i].Value {
			return false
		}
	}
	return true
}

// hash is equal for equal states.
func (s groups) hash() uint64 {
	var sum uint64
	for _, g := range s {
		sum += (g.modRevision + 1) * 0x9e3779b97f4a7c15 // from the golden ratio; spreads adjacent numbers
	}
	return sum
}

func describeStep(in input, out output) string {
	answer := out.code
	if answer == "" {
		answer = fmt.Sprintf("%v @%d", out.outcomes, out.token)
	}
	return fmt.Sprintf("%s %v -> %s", in.kind, in.parts, answer)
}

func describeState(state groups) string {
	var names []string
	for name := range state {
		names = append(names, name)
	}
	slices.Sort(names)
	var b strings.Builder
	for _, name := range names {
		fmt.Fprintf(&b, "%s %v @%d; ", name, state[name].counters, state[name].modRevision)
	}
	return b.String()
}

// partitionOf returns the partition of a request, or "" if it is not checked. Watched groups and
// limiters have histories that are too long, and a ranking can show all groups. Counters with an
// expiry, a hold or a contribution also change between requests, at log times that clients do not
// know. A surge has too many concurrent requests; the checks "replay" and "real time" cover them.
func partitionOf(o *history.Op) string {
	workload, _, _ := strings.Cut(o.Parts[0].Group, "-")
	unchecked := []string{"watch", "query", "expiring", "held", "delivered", "contributed", "admitted", history.Surge}
	if o.Parts[0].Kind == history.Stale || o.Parts[0].Rank != nil || slices.Contains(unchecked, workload) {
		return ""
	}
	name, _, _ := strings.Cut(o.Parts[0].Group, ".")
	return name
}

// partitions returns the input of porcupine. If the outcome of a request is unknown, the log still
// shows whether it was applied, and with what result. But the log does not show when, so the
// request may take effect at any later time. All attempts with one idempotency key are merged into
// one operation per execution.
func partitions(r *replay) map[string][]porcupine.Operation {
	byName := map[string][]porcupine.Operation{}
	attempts := map[string][]*history.Operation{}
	for i := range r.history.Operations {
		o := &r.history.Operations[i]
		name := partitionOf(&o.Op)
		if name == "" {
			continue
		}
		if o.Op.Key != "" {
			attempts[name+"\x00"+o.Op.User+"\x00"+o.Op.Key] = append(attempts[name+"\x00"+o.Op.User+"\x00"+o.Op.Key], o)
			continue
		}
		if out, until, known := r.outputOf(o); known {
			byName[name] = append(byName[name], operationOf(o, o.Invoked, until, out))
		}
	}
	for id, tries := range attempts {
		name, _, _ := strings.Cut(id, "\x00")
		byName[name] = append(byName[name], r.executions(tries)...)
	}
	return byName
}

const never = time.Duration(math.MaxInt64)

func operationOf(o *history.Operation, from, until time.Duration, out output) porcupine.Operation {
	return porcupine.Operation{
		ClientId: o.Process,
		Input:    input{o.Op.Kind, o.Op.Parts},
		Call:     int64(from),
		Output:   out,
		Return:   int64(until),
	}
}

// outputOf returns the reply to a request without an idempotency key, and the time by which the
// request took effect. known is false if it had no effect.
func (r *replay) outputOf(o *history.Operation) (out output, until time.Duration, known bool) {
	switch {
	case o.OK() && o.Op.Kind == history.Read:
		return output{outcomes: o.Reply.Outcomes, token: o.Reply.ModRevision, noToken: o.Reply.NoRevision}, o.Returned, true
	case o.OK():
		return output{outcomes: o.Reply.Outcomes, token: o.Reply.Revision}, o.Returned, true
	case o.Outcome == history.TypeFail && decided(o.Reply.Code) && o.Reply.Revision != 0:
		return output{outcomes: o.Reply.Outcomes, code: o.Reply.Code, token: o.Reply.Revision}, o.Returned, true
	case o.Unknown() && !o.Op.Kind.IsRead():
		for _, e := range r.of[o.ID] {
			return output{outcomes: e.outcomes, code: string(e.answer.Code), token: e.index}, never, true
		}
	}
	return output{}, 0, false
}

// executions returns the executions of one request with an idempotency key.
func (r *replay) executions(attempts []*history.Operation) []porcupine.Operation {
	var list []porcupine.Operation
	seen := map[uint64]bool{}
	for _, o := range attempts {
		revision := revisionOf(o)
		if revision != 0 && !seen[revision] {
			seen[revision] = true
			list = append(list, r.execution(attempts, o, revision, o.Reply))
		}
	}
	for _, o := range attempts {
		for _, e := range r.of[o.ID] {
			if e.executed && !seen[e.index] {
				seen[e.index] = true
				reply := history.Reply{Outcomes: e.outcomes, Code: string(e.answer.Code)}
				list = append(list, r.execution(attempts, o, e.index, reply))
			}
		}
	}
	return list
}

// execution returns one execution. It lasts from the first attempt to the first reply that contains
// its result.
func (r *replay) execution(attempts []*history.Operation, o *history.Operation, revision uint64, reply history.Reply) porcupine.Operation {
	until := never
	for _, other := range attempts {
		if revisionOf(other) == revision {
			until = min(until, other.Returned)
		}
	}
	return operationOf(o, attempts[0].Invoked, until, output{outcomes: reply.Outcomes, code: reply.Code, token: revision})
}

// checkLinear checks every partition with porcupine, in parallel on all processors.
func checkLinear(r *replay, clusters []newCluster, timeout time.Duration) (Result, []Partition) {
	result := newResult("linear")
	byName := partitions(r)
	for name := range byName {
		for _, c := range clusters {
			byName[name] = append(byName[name], porcupine.Operation{
				Input: input{kind: beginCluster}, Call: int64(c.fault.begin), Output: output{token: c.start}, Return: int64(c.fault.end),
			})
		}
	}
	names := make(chan string)
	var (
		mu      sync.Mutex
		failed  []Partition
		workers sync.WaitGroup
	)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for name := range names {
				p := Partition{Name: name, Operations: byName[name]}
				p.Result = linearize(p.Operations, timeout)
				if p.Result == porcupine.Ok {
					continue
				}
				numberClients(p.Operations)
				_, p.Info = porcupine.CheckOperationsVerbose(Model(), p.Operations, timeout)
				mu.Lock()
				failed = append(failed, p)
				mu.Unlock()
			}
		})
	}
	largest := 0
	for name, operations := range byName {
		result.Checked += len(operations)
		largest = max(largest, len(operations))
		names <- name
	}
	close(names)
	workers.Wait()
	slices.SortFunc(failed, func(a, b Partition) int { return strings.Compare(a.Name, b.Name) })
	for _, p := range failed {
		if p.Result == porcupine.Illegal {
			result.violationAt(p.stuckAt(), "the %d operations of %s are not linearizable", len(p.Operations), p.Name)
		} else {
			result.unknown("checking the %d operations of %s took longer than %v", len(p.Operations), p.Name, timeout)
		}
	}
	result.summarize("%d operations of %d partitions, at most %d of one", result.Checked, len(byName), largest)
	return *result, failed
}

// numberClients gives the processes of a partition small numbers, so that the page has no empty
// rows.
func numberClients(operations []porcupine.Operation) {
	slices.SortStableFunc(operations, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	numbers := map[int]int{}
	for i := range operations {
		process := operations[i].ClientId
		if _, known := numbers[process]; !known {
			numbers[process] = len(numbers)
		}
		operations[i].ClientId = numbers[process]
	}
}
