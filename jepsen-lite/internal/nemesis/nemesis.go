//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/schedule"
	"tally/jepsen-lite/internal/workload"
)

// Config has the parameters of Run.
type Config struct {
	Cluster  *proc.Cluster
	Kinds    []Kind
	Recorder *history.Recorder
	Clock    history.Clock
	Seed     uint64
	// Schedule has a scenario, and the timing of faults.
	Schedule schedule.Schedule
	// Interval is the pause between two faults.
	Interval time.Duration
	// Together is the share of turns with two faults at once, from 0 to 1.
	Together float64
	// Probe checks that every node serves. It is called when all nodes report that they are ready.
	Probe func(context.Context) error
	// AwaitHistory waits until every node has the whole history. It is called before a fault that
	// erases a node's history, so that the other nodes still have all of it.
	AwaitHistory func(context.Context) error
	// AwaitClients waits until the clients are current, or late. Only the kinds with Shipped call it.
	AwaitClients func(context.Context, Situation) error
	// CauseSync makes the nodes write to their logs. It is nil if the clients do that all the time.
	CauseSync func(context.Context) error
	// Suite sends the requests of a surge or a backlog, and those that a majority must serve during a
	// fault. It may be nil if no kind has Workloads.
	Suite *workload.Suite
	// Report is called at the end of each fault, to print it. It may be nil.
	Report func(Fault)
}

// Fault is the record of one fault.
type Fault struct {
	Kind    string        `json:"kind"`
	Targets []string      `json:"targets"`
	Detail  string        `json:"detail"`
	Proof   string        `json:"proof"`
	With    string        `json:"with,omitempty"` // the kind of the concurrent fault, if any
	Begin   time.Duration `json:"begin"`          // since the start of the run
	End     time.Duration `json:"end"`
	// Trouble is why the fault could not be injected, had no effect, or could not be healed.
	Trouble string `json:"trouble,omitempty"`
	// Broken means that Trouble is a node's violation of a guarantee; see ErrPromise.
	Broken bool `json:"broken,omitempty"`
	// Unhealed means that healing failed.
	Unhealed bool `json:"unhealed,omitempty"`
	// CutShort means that the run had to stop during the fault.
	CutShort bool `json:"cutShort,omitempty"`
}

// ErrPromise means that a node violated a guarantee during a fault. Kind.Inject returns errors that
// wrap it.
var ErrPromise = errors.New("a node has broken a promise")

// Proven reports whether the fault had a proven effect and was healed.
func (f Fault) Proven() bool { return f.Proof != "" && f.Trouble == "" && !f.CutShort }

// recoveryTimeout is how long a healed cluster may take until all nodes are ready.
const recoveryTimeout = 30 * time.Second

// ErrNotRecovered ends a run early: all faults are healed, but the cluster does not serve.
var ErrNotRecovered = errors.New("the cluster has not recovered from a fault that was healed")

// Run injects faults until the clock reaches until, and returns their records. A fault in progress
// at that time runs to completion. If ctx ends, faults in progress are healed at once.
func Run(ctx context.Context, config Config, until time.Duration) ([]Fault, error) {
	n := &nemesis{Config: config, order: newOrder(config.Kinds, config.Seed, config.Together)}
	turns := n.randomTurns(until)
	if len(config.Schedule.Steps) > 0 {
		n.Schedule.Stop = nil // a scenario is exact
		turns = n.scenarioTurns
	}
	for turn := range turns {
		if err := n.prepare(ctx, turn); err != nil && ctx.Err() == nil {
			return n.faults, fmt.Errorf("%w within %v: %w", ErrNotRecovered, recoveryTimeout, err)
		}
		n.makeTurn(ctx, turn)
		if ctx.Err() != nil {
			break
		}
		if slices.ContainsFunc(n.faults, func(f Fault) bool { return f.Unhealed }) {
			return n.faults, errors.New("a fault could not be healed, so the run cannot continue")
		}
		if err := n.awaitRecovery(ctx); err != nil && ctx.Err() == nil {
			return n.faults, fmt.Errorf("%w within %v: %w", ErrNotRecovered, recoveryTimeout, err)
		}
		proc.Sleep(ctx, config.Interval)
	}
	return n.faults, nil
}

// randomTurns yields the turns of the seed until the time is over.
func (n *nemesis) randomTurns(until time.Duration) iter.Seq[turn] {
	return func(yield func(turn) bool) {
		for count := 0; n.Clock() < until || n.Schedule.EveryKind && count < len(n.Kinds); count++ {
			if n.Schedule.Stopped() || !yield(n.order.next()) {
				return
			}
		}
	}
}

// scenarioTurns yields a turn for each step. Config.Kinds must have their kinds.
func (n *nemesis) scenarioTurns(yield func(turn) bool) {
	for number, step := range n.Schedule.Steps {
		kind := n.Kinds[slices.IndexFunc(n.Kinds, func(k Kind) bool { return k.Name == step.Kind })]
		if !yield(turn{kinds: []Kind{kind}, seeds: []uint64{uint64(number)}, duration: step.Duration}) {
			return
		}
	}
}

// prepare waits for the history if a fault of the turn erases a copy of it.
func (n *nemesis) prepare(ctx context.Context, turn turn) error {
	if !slices.ContainsFunc(turn.kinds, func(k Kind) bool { return k.Erases }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	return n.AwaitHistory(ctx)
}

// awaitRecovery waits until every node is ready and has served a client.
func (n *nemesis) awaitRecovery(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := n.Cluster.AwaitReady(ctx); err != nil {
		return err
	}
	return n.Probe(ctx)
}

type nemesis struct {
	Config
	order *order

	mu     sync.Mutex
	faults []Fault
}

// makeTurn injects the one or two faults of a turn. A second fault starts shortly after the first.
func (n *nemesis) makeTurn(ctx context.Context, turn turn) {
	var group sync.WaitGroup
	for k, kind := range turn.kinds {
		with := ""
		if len(turn.kinds) == 2 {
			with = turn.kinds[1-k].Name
		}
		random := rand.New(rand.NewPCG(n.Seed, turn.seeds[k]))
		group.Go(func() {
			if k > 0 {
				proc.Sleep(ctx, time.Duration(random.Int64N(int64(300*time.Millisecond))))
			}
			n.add(n.makeOne(ctx, kind, with, turn.duration, random))
		})
	}
	group.Wait()
}

// makeOne injects one fault and heals it.
func (n *nemesis) makeOne(ctx context.Context, kind Kind, with string, duration time.Duration, random *rand.Rand) Fault {
	fault := Fault{Kind: kind.Name, With: with, Begin: n.Clock()}
	i := &Injection{
		Cluster: n.Cluster, Rand: random, Context: ctx, alone: with == "",
		removal: n.Recorder.Removal, awaitClients: n.AwaitClients, causeSync: n.CauseSync, suite: n.Suite,
		schedule: n.Schedule, earlier: n.countAlone(kind), duration: duration,
	}
	i.begin = func(targets []string, detail string) {
		fault.Begin = n.Clock()
		n.Recorder.Fault(history.Fault{Kind: kind.Name, Phase: history.Begin, Targets: targets, Detail: detail})
	}
	err := attempt(func() error { return kind.Inject(i) })
	healErr := i.heal()
	err = errors.Join(err, healErr)

	fault.Unhealed, fault.Broken = healErr != nil, errors.Is(err, ErrPromise)
	fault.Targets, fault.Detail, fault.Proof, fault.End = i.targets, i.detail, i.proof(), n.Clock()
	if ctx.Err() != nil {
		fault.CutShort = true
	} else if err != nil {
		fault.Trouble = err.Error()
	} else if fault.Proof == "" {
		fault.Trouble = "there is no proof that it had an effect"
	}
	if i.begun {
		// If anything went wrong, omit the proof from the history, even if the fault had an effect.
		proof := fault.Proof
		if !fault.Proven() {
			proof = ""
		}
		n.Recorder.Fault(history.Fault{Kind: kind.Name, Phase: history.End, Targets: i.targets, Detail: fault.Trouble, Proof: proof})
	}
	return fault
}

// attempt turns a panic into an error, because faults must always be healed.
func attempt(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
		}
	}()
	return f()
}

// countAlone returns how many faults of a kind have come alone.
func (n *nemesis) countAlone(kind Kind) (count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.faults {
		if f.Kind == kind.Name && f.With == "" {
			count++
		}
	}
	return count
}

func (n *nemesis) add(fault Fault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults = append(n.faults, fault)
	if n.Report != nil {
		n.Report(fault)
	}
}
