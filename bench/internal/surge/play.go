package surge

import (
	"context"
	"errors"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/offer"
	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
)

// observation is all that was measured during one plan.
type observation struct {
	offer.Result
	nodes, callers usage
	proxies        usage
	gifts, probes  score // only beside a crowd
	speed          speed
	elections      int
	countsLeaders  bool // false for other systems
}

// play offers a plan to new nodes. The name is for its files.
func (r *run) play(ctx context.Context, s subject, name string, plan offer.Plan) (observation, error) {
	p := &trial{run: r, subject: s, name: name, plan: plan}
	play := p.withTally
	if s.kind == rival {
		play = p.withRival
	}
	err := play(ctx)
	return p.seen, errors.Join(err, r.keep(name, "timeline.txt", timeline(plan, p.seen.Slots)))
}

// trial is a plan in progress.
type trial struct {
	*run
	subject subject
	name    string
	plan    offer.Plan
	seen    observation
}

// A task runs beside the driver. Its context ends when the driver has reported.
type task func(ctx context.Context, start time.Time) error

func (p *trial) withRival(ctx context.Context) error {
	return p.withDriver(ctx, p.rig.Core, func(d driver) error {
		return p.offer(ctx, d, proc.Children(d.pids...), nil)
	})
}

func (p *trial) withTally(ctx context.Context) error {
	return p.withCluster(ctx, func(c *cluster, callers offer.Callers) error {
		return p.withCallers(ctx, callers, func(d driver) error { return p.drive(ctx, c, d) })
	})
}

// withCluster starts the nodes and their proxies, and ends them after use.
func (p *trial) withCluster(ctx context.Context, use func(*cluster, offer.Callers) error) (err error) {
	c, err := p.startCluster(ctx, p.subject)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.closeCluster(c, p.name)) }()
	if p.subject.proxied {
		if err := c.proxies.start(ctx, p.rig, c.Tally, p.subject); err != nil {
			return err
		}
	}
	callers, err := c.introduce(ctx, p.subject)
	if err != nil {
		return err
	}
	return use(c, callers)
}

// drive has the callers follow the plan, and counts the elections.
func (p *trial) drive(ctx context.Context, c *cluster, d driver, further ...task) error {
	if err := c.chooseVictim(ctx, p.subject.kills); err != nil {
		return err
	}
	before, err := c.leaderships(ctx)
	if err != nil {
		return err
	}
	profiled := c.survivors
	if !p.subject.profiled {
		profiled = nil
	}
	load := func() error { return p.offer(ctx, d, rig.PIDs(c.survivors), append(p.tasks(c), further...)) }
	if err := p.rig.ProfileAll(ctx, p.name, profiled, load); err != nil {
		return err
	}
	after, err := c.leaderships(ctx)
	p.seen.elections, p.seen.countsLeaders = after-before, true
	return err
}

func (p *trial) tasks(c *cluster) []task {
	kill := func(ctx context.Context, start time.Time) error {
		if !awaitSlot(ctx, start, p.plan.From) {
			return nil
		}
		if p.Unpinned {
			return rig.Kill(c.victims)
		}
		return killElsewhere(ctx, c.victims)
	}
	if p.subject.kind != crowd {
		return []task{kill}
	}
	return []task{
		kill,
		p.seen.proxies.sample(p.plan, c.proxies.pids),
		p.seen.gifts.count(p.plan, c, http.MethodPost, "/v1/groups/"+offer.Room+"/counters/gifts/increase"),
		p.seen.probes.count(p.plan, c, http.MethodGet, "/readyz"),
	}
}

// offer slows the nodes down, and has the driver follow the plan.
func (p *trial) offer(ctx context.Context, d driver, nodes []int, tasks []task) error {
	tasks = append(tasks,
		p.seen.nodes.sample(p.plan, func() []int { return proc.WithChildren(nodes...) }),
		p.seen.callers.sample(p.plan, func() []int { return d.pids }))
	return withBusyLoops(p.rig.Core, p.subject.loops, func(loops []int) error {
		tasks = append(tasks, p.seen.speed.measure(p.plan, loops))
		beside, stop := context.WithCancel(ctx)
		start := time.Now()
		var all errgroup.Group
		for _, t := range tasks {
			all.Go(func() error { return t(beside, start) })
		}
		result, err := d.follow(p.plan)
		p.seen.Result = result
		awaitSlot(ctx, start, p.plan.To+1) // the tasks must see the end of the surge
		stop()
		return errors.Join(err, all.Wait(), ctx.Err())
	})
}

// awaitSlot waits until a slot begins. It returns false if ctx ends first.
func awaitSlot(ctx context.Context, start time.Time, slot int) bool {
	return rig.Sleep(ctx, timeOf(slot)-time.Since(start)) == nil
}
