// Package surge measures what happens when calls arrive faster than a cluster can answer.
//
// The nodes share one core with busy loops, so that the callers on a second core can outrun them.
// The capacity is measured in a closed loop, before and after each round. A round offers half of it, the
// surge, and half again. Every round has new nodes and callers, because a collapse outlasts its cause.
//
// A room has the same nodes and crowd, at a fixed rate and without busy loops. Its viewers are pages:
// they subscribe, watch quietly, and then all begin to tap.
package surge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"tally/bench/internal/offer"
	"tally/bench/internal/rig"
)

const (
	capacityCallers = 512
	// defaultWarmup lets the heaps grow first. Fresh memory is slow in a virtual machine.
	defaultWarmup = 3 * time.Second
	// crowdWarmup is short, so that most viewers connect during the measurement.
	crowdWarmup = time.Second

	defaultFactor = 2
	calmFactor    = 0.5 // before and after a surge
	factorMax     = 100
)

// Config describes a run.
type Config struct {
	Cases    []Case
	Factors  []float64 // of the capacity; empty means the case's default
	Rounds   int
	Time     time.Duration // of the surge; 0 means the case's default
	After    time.Duration
	Loops    float64 // negative means the case's default
	Unpinned bool    // nodes and callers share all cores, and there are no busy loops
	Capacity int     // calls per second; 0 measures it

	Viewers  int
	Patience time.Duration
	Polite   bool

	Old       string // a commit to measure, too
	Program   string // a tally that replaces the nodes of this tree
	NodeFlags []string
	Logs      string // directory
	Chart     string // file
	BuildOnly bool
}

func (c *Config) check() error {
	switch {
	case slices.ContainsFunc(c.Factors, func(f float64) bool { return !(f > 0 && f <= factorMax) }):
		return fmt.Errorf("--factors must be more than 0, and at most %d", factorMax)
	case c.Time != 0 && c.Time < time.Second:
		return errors.New("--time must be at least 1s")
	case c.Unpinned && c.Loops > 0:
		return errors.New("busy loops need a core for the nodes; leave out --loops or --unpinned")
	case c.After < 0 || c.Capacity < 0:
		return errors.New("--after and --capacity must not be negative")
	case c.Rounds < 1 || c.Viewers < 1 || c.Patience <= 0:
		return errors.New("--rounds, --viewers and --patience must be more than 0")
	}
	return nil
}

type run struct {
	Config
	rig *rig.Rig
}

// Run measures the cases, and prints each round when it ends. The medians come last.
func Run(ctx context.Context, on *rig.Rig, config Config) error {
	r := &run{config, on}
	subjects, err := r.prepare(ctx)
	if err != nil || r.BuildOnly {
		return err
	}
	fmt.Print(legend)
	var curves []curve
	var medians strings.Builder
	for _, s := range subjects {
		rounds, err := r.measure(ctx, s)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, cmp.Or(ctx.Err(), err))
		}
		medians.WriteString(heading(s) + medianRows(rounds))
		curves = append(curves, curveOf(s.label(), rounds))
		if err := writeChart(r.Chart, curves); err != nil {
			return err
		}
	}
	if r.Rounds > 1 {
		fmt.Printf("\nMedians of %d rounds\n%s", r.Rounds, medians.String())
	}
	return nil
}

// prepare checks the settings, builds the programs, and divides the cores.
func (r *run) prepare(ctx context.Context) ([]subject, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	if r.Program != "" && r.rig.Profiles != "" {
		return nil, errors.New("--profile needs the nodes of this tree; leave out --program")
	}
	if r.Unpinned {
		r.Loops = 0
	}
	subjects, err := r.buildAll(ctx)
	if err != nil || r.BuildOnly || r.Unpinned {
		return subjects, err
	}
	r.rig.Core, err = divideCores(ctx)
	return subjects, err
}

func (r *run) measure(ctx context.Context, s subject) (rounds []round, _ error) {
	fmt.Print(heading(s))
	factors := r.Factors
	if len(factors) == 0 {
		factors = []float64{cmp.Or(s.factor, defaultFactor)}
	}
	before, err := r.capacity(ctx, s)
	if err != nil {
		return nil, err
	}
	for number := range r.Rounds {
		for _, factor := range factors {
			one := round{factor: factor, plan: s.plan(before.rate, factor, s.length, r.After)}
			name := fmt.Sprintf("%s-%gx-%d", s.name, factor, number+1)
			if one.observation, err = r.play(ctx, s, name, one.plan); err != nil {
				return nil, err
			}
			after, err := r.capacity(ctx, s)
			if err != nil {
				return nil, err
			}
			one.setCapacity(before, after)
			before = after
			one.print()
			rounds = append(rounds, one)
		}
	}
	return rounds, nil
}

// capacity is the result of a closed loop.
type capacity struct {
	rate  float64 // calls that succeeded per second
	speed speed
}

// capacity returns how many calls succeed per second in a closed loop. The nodes do the same work as in
// a surge, including new connections and tokens, so the difference is the cost of overload.
func (r *run) capacity(ctx context.Context, s subject) (capacity, error) {
	if r.Capacity > 0 {
		return capacity{rate: float64(r.Capacity)}, nil
	}
	s.profiled = false
	if s.kills == theLeader { // the time without a leader would lower the capacity
		s.kills = nobody
	}
	plan := s.plan(0, 0, s.length, 0)
	plan.Callers = cmp.Or(s.inFlight, capacityCallers)
	o, err := r.play(ctx, s, s.name+"-capacity", plan)
	if err != nil {
		return capacity{}, err
	}
	sum := offer.Sum(o.Slots[plan.From:])
	if sum.Answered == 0 {
		return capacity{}, fmt.Errorf("no call succeeded: %v", o.Examples)
	}
	if failed := sum.Offered - sum.Done; failed > 0 && s.kills == nobody || o.elections > 0 {
		fmt.Printf("        The next capacity may be too low: %d failed calls, %d elections. %v\n", failed, o.elections, o.Examples)
	}
	return capacity{float64(sum.Answered) / timeOf(plan.To-plan.From).Seconds(), o.speed}, nil
}

func (c Case) plan(capacity, factor float64, length, after time.Duration) offer.Plan {
	warmup := defaultWarmup
	if c.kind == crowd {
		warmup = crowdWarmup
	}
	phase := func(factor float64, d time.Duration) []int {
		due := math.Round(capacity * factor * offer.SlotTime.Seconds())
		return slices.Repeat([]int{int(due)}, slotsIn(d))
	}
	return offer.Plan{
		Due:  slices.Concat(phase(calmFactor, warmup), phase(factor, length), phase(calmFactor, after)),
		From: slotsIn(warmup),
		To:   slotsIn(warmup + length),
	}
}

func slotsIn(d time.Duration) int { return int(d / offer.SlotTime) }

func timeOf(slots int) time.Duration { return time.Duration(slots) * offer.SlotTime }
