//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/schedule"
	"tally/jepsen-lite/internal/workload"
)

const (
	// holdMin and holdMax limit how long a fault lasts after its effect was proved. The lease of a
	// leader is 300 ms, so shorter faults change little.
	holdMin = 400 * time.Millisecond
	holdMax = 2200 * time.Millisecond
	// One of longEvery faults of a kind outlasts requests, if the kind makes them wait.
	longEvery = 3
	// proofTimeout is how long to wait for proof of an effect.
	proofTimeout = 20 * time.Second
)

// Injection is one fault in progress. It belongs to the goroutine that injects it.
type Injection struct {
	Cluster *proc.Cluster
	// Rand decides the targets and the strength. It depends only on the seed.
	Rand *rand.Rand
	// Context ends when the run must stop. The fault must then return.
	Context context.Context

	awaitClients func(context.Context, Situation) error
	causeSync    func(context.Context) error
	suite        *workload.Suite

	schedule  schedule.Schedule
	earlier   int           // number of earlier faults of this kind that came alone
	duration  time.Duration // from began to the end of Hold; 0 means that the seed decides
	began     time.Time
	survivors []*proc.Machine // must serve during the fault

	alone   bool // no other fault is injected at the same time
	begin   func(targets []string, detail string)
	removal func(history.Removal) // records the outcome of a member removal
	targets []string
	detail  string
	begun   bool
	proofs  []string
	heals   []func() error
}

// Begin records the fault and its targets before it is injected.
func (i *Injection) Begin(targets []*proc.Machine, format string, args ...any) {
	i.begun, i.began = true, time.Now()
	i.detail = fmt.Sprintf(format, args...)
	for _, m := range targets {
		i.targets = append(i.targets, m.Node()+"@"+m.Name)
	}
	i.begin(i.targets, i.detail)
}

// Heal registers a function that ends the fault. The functions run in reverse order when
// Kind.Inject returns, even after an error.
func (i *Injection) Heal(f func() error) { i.heals = append(i.heals, f) }

// Prove adds to the proof that the fault had an effect.
func (i *Injection) Prove(format string, args ...any) {
	i.proofs = append(i.proofs, fmt.Sprintf(format, args...))
}

// brokenPromise wraps err in ErrPromise, which blames the node. It returns err unchanged if a
// concurrent fault may be the cause or the run is stopping.
func (i *Injection) brokenPromise(err error) error {
	if err == nil || !i.alone || i.Context.Err() != nil {
		return err
	}
	return fmt.Errorf("%w: %w", ErrPromise, err)
}

func (i *Injection) proof() string { return strings.Join(i.proofs, "; ") }

// heal calls all registered functions, even if some fail.
func (i *Injection) heal() error {
	var errs []error
	for len(i.heals) > 0 {
		last := len(i.heals) - 1
		f := i.heals[last]
		i.heals = i.heals[:last]
		errs = append(errs, attempt(f))
	}
	return errors.Join(errs...)
}

// Hold lets the fault last for a time that depends on the schedule and the seed. If the fault has
// left a connected majority, Hold then waits until it serves.
func (i *Injection) Hold() error {
	left := holdMin + time.Duration(i.Rand.Int64N(int64(holdMax-holdMin)))
	if i.duration > 0 {
		left = i.duration - time.Since(i.began)
	}
	select {
	case <-time.After(left):
	case <-i.schedule.Stop:
	case <-i.Context.Done():
		return context.Cause(i.Context)
	}
	return i.requireService()
}

// strandRequests declares that the fault leaves a running node without a quorum. Some of these
// faults last until its requests time out, because only then it must say what became of them.
func (i *Injection) strandRequests() {
	if i.alone && i.duration == 0 && i.earlier%longEvery == 0 {
		i.duration = i.schedule.Long
	}
}

// Sleep waits, unless the run must stop.
func (i *Injection) Sleep(d time.Duration) error {
	if !proc.Sleep(i.Context, d) {
		return context.Cause(i.Context)
	}
	return nil
}

// Await polls found until it reports that the fault had an effect. The argument what names the
// effect in errors.
func (i *Injection) Await(what string, found func() (bool, error)) error {
	return i.AwaitFor(proofTimeout, what, found)
}

// AwaitFor is Await with its own time limit.
func (i *Injection) AwaitFor(limit time.Duration, what string, found func() (bool, error)) error {
	const interval = 20 * time.Millisecond
	deadline := time.Now().Add(limit)
	for {
		ok, err := found()
		if errors.Is(err, ErrPromise) {
			return err
		}
		if ok {
			return nil
		}
		if time.Now().After(deadline) {
			return errors.Join(fmt.Errorf("no effect within %v: %s", limit, what), err)
		}
		if err := i.Sleep(interval); err != nil {
			return err
		}
	}
}

// Some returns n random machines.
func (i *Injection) Some(n int) []*proc.Machine {
	all := slices.Clone(i.Cluster.Machines())
	i.Rand.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	return all[:n]
}

// minority returns the size of the largest minority, and majority that of the smallest majority.
func (i *Injection) minority() int { return (len(i.Cluster.Machines()) - 1) / 2 }
func (i *Injection) majority() int { return len(i.Cluster.Machines())/2 + 1 }

// leader waits until there is a leader.
func (i *Injection) leader() (proc.Leader, error) { return i.awaitLeader(nil) }

// follower returns a random machine that does not lead.
func (i *Injection) follower() (*proc.Machine, error) {
	leader, err := i.leader()
	if err != nil {
		return nil, err
	}
	followers := i.others([]*proc.Machine{leader.Machine})
	return followers[i.Rand.IntN(len(followers))], nil
}

func (i *Injection) awaitLeader(ok func(proc.Leader) bool) (proc.Leader, error) {
	ctx, cancel := context.WithTimeout(i.Context, proofTimeout)
	defer cancel()
	return i.Cluster.AwaitLeader(ctx, ok)
}

// proveNewLeader waits until another machine leads in a newer term.
func (i *Injection) proveNewLeader(old proc.Leader) error {
	start := time.Now()
	leader, err := i.awaitLeader(func(l proc.Leader) bool { return l.Machine != old.Machine && l.Term > old.Term })
	if err != nil {
		return errors.Join(i.requireService(), fmt.Errorf("no new leader after %s in term %d: %w", old.Machine.Name, old.Term, err))
	}
	i.Prove("leader %s in term %d became %s in term %d after %d ms",
		old.Machine.Name, old.Term, leader.Machine.Name, leader.Term, time.Since(start).Milliseconds())
	return nil
}

// others returns all machines except for these.
func (i *Injection) others(these []*proc.Machine) []*proc.Machine {
	return slices.DeleteFunc(slices.Clone(i.Cluster.Machines()), func(m *proc.Machine) bool { return slices.Contains(these, m) })
}
