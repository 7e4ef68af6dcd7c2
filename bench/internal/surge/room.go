package surge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"tally/bench/internal/offer"
	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
)

const (
	roomPatience = 10 * time.Second
	// quietTime lets the nodes finish the work of the arrivals before the first tap.
	quietTime = 2 * time.Second
	// catchUpTime is how long viewers may take to show the total after the last tap.
	catchUpTime = 15 * time.Second
	// spareFiles are the open files that a process needs besides one for each viewer.
	spareFiles = 200
)

// Room is a crowd that taps, and also subscribes to the likes.
type Room struct {
	Name      string
	Subscribe Subscribe
	Action    offer.Action // of a tap
	Polls     bool         // its viewers have no socket
	Proxied   bool
}

func (r Room) String() string { return r.Name }

// Subscribe returns when all viewers have their first number.
type Subscribe func(context.Context, offer.Callers) (Audience, error)

// Audience is the subscriptions of a room. They are in this process, and taps over HTTP are in the
// driver, so each process needs only one open file for a viewer.
type Audience interface {
	Sample() Sample
	// Tap is an offer.Tap on the viewer's socket.
	Tap(viewer int) (offer.Outcome, time.Duration, error)
	Close()
}

// Sample is an audience at one moment.
type Sample struct {
	Shown                     []int64 // the likes on each screen
	Bytes, Resets, Reconnects int64   // of all viewers so far

	at time.Duration // since the plan began
}

// RoomConfig describes a run of rooms. Config gives the rounds, the time and the nodes.
type RoomConfig struct {
	Config
	Rooms []Room
	Taps  []string // "http" or "socket"
	Sizes []int
	Every time.Duration // between the taps of a viewer
}

func (c *RoomConfig) checkViewers() error {
	files, err := filesMax()
	switch {
	case err != nil:
		return err
	case len(c.Sizes) == 0 || slices.Min(c.Sizes) < 1:
		return errors.New("--viewers must be more than 0")
	case slices.Max(c.Sizes) > files-spareFiles:
		return fmt.Errorf("--viewers can be at most %d; for more, raise the limit of open files (ulimit -Hn)", files-spareFiles)
	case c.Every < time.Second:
		return errors.New("--every must be at least 1s")
	}
	return nil
}

// cases returns a case for each room and transport, and how its viewers subscribe.
func (c *RoomConfig) cases() (cases []Case, subscribes []Subscribe, _ error) {
	if len(c.Taps) == 0 || slices.ContainsFunc(c.Taps, func(taps string) bool { return taps != "http" && taps != "socket" }) {
		return nil, nil, errors.New("--taps must be http, socket or both")
	}
	for _, room := range c.Rooms {
		for _, taps := range c.Taps {
			one := Case{
				name: room.Name, callers: offer.Callers{Action: room.Action, Browsers: true},
				tls: true, proxied: room.Proxied, socketTaps: taps == "socket",
			}
			if one.socketTaps {
				if room.Polls {
					continue
				}
				one.name += "+socket"
			}
			cases = append(cases, one)
			subscribes = append(subscribes, room.Subscribe)
		}
	}
	if len(cases) == 0 {
		return nil, nil, errors.New("viewers who poll have no socket; use --taps http")
	}
	return cases, subscribes, nil
}

// RunRooms measures the rooms, and prints each round when it ends. A wrong total is an error.
func RunRooms(ctx context.Context, on *rig.Rig, config RoomConfig) error {
	if err := config.checkViewers(); err != nil {
		return err
	}
	cases, subscribes, err := config.cases()
	if err != nil {
		return err
	}
	r := &run{config.Config, on}
	r.Cases, r.Viewers, r.Patience = cases, slices.Max(config.Sizes), roomPatience
	subjects, err := r.prepare(ctx)
	if err != nil || r.BuildOnly {
		return err
	}
	printRoomHeading()
	for i, s := range subjects {
		if err := r.growRoom(ctx, s, subscribes[i], config); err != nil {
			return fmt.Errorf("%s: %w", s.name, cmp.Or(ctx.Err(), err))
		}
	}
	return nil
}

// growRoom measures one size after the other, until all rounds of a size miss the goals.
func (r *run) growRoom(ctx context.Context, s subject, subscribe Subscribe, config RoomConfig) error {
	for _, viewers := range slices.Sorted(slices.Values(config.Sizes)) {
		s.callers.Viewers, s.connections = viewers, 2*viewers
		if s.socketTaps {
			s.connections = viewers
		}
		carried := false
		for number := range r.Rounds {
			name := fmt.Sprintf("%s-%d-%d", s.name, viewers, number+1)
			one := roomRound{run: r, subject: s, name: name, plan: roomPlan(viewers, config.Every, s.length)}
			err := one.withCluster(ctx, func(c *cluster, callers offer.Callers) error { return one.observe(ctx, c, callers, subscribe) })
			if err := errors.Join(err, r.keep(name, "timeline.txt", timeline(one.plan, one.seen.Slots))); err != nil {
				return err
			}
			one.print()
			carried = carried || len(one.missedGoals()) == 0
		}
		if !carried {
			break
		}
	}
	return nil
}

// roomPlan has no warm-up, because the first tap of each viewer costs most.
func roomPlan(viewers int, every, length time.Duration) offer.Plan {
	plan := offer.Plan{To: slotsIn(length)}
	tapsBefore := func(slot int) int { return int(timeOf(slot*viewers) / every) }
	for slot := range plan.To {
		plan.Due = append(plan.Due, tapsBefore(slot+1)-tapsBefore(slot))
	}
	return plan
}

// roomRound is one measurement of a room.
type roomRound struct {
	trial
	leader, audience usage
	samples          []Sample // one for each slot, and one at the end
	behind           int      // viewers who never showed the total
	emptyMemory      int64    // of all nodes together, before the viewers came
	peakMemory       int64    // the sum of the nodes' peaks
	watchers         int      // watched groups and live queries of all nodes
}

func (r *roomRound) observe(ctx context.Context, c *cluster, callers offer.Callers, subscribe Subscribe) error {
	r.emptyMemory, _ = totalMemory(c)
	audience, err := subscribe(ctx, callers)
	if err != nil {
		return err
	}
	defer audience.Close()
	measure := func(d driver) error { return r.measureTaps(ctx, c, d, audience) }
	if r.subject.socketTaps {
		err = measure(localDriver(ctx, offer.InTurn(callers.Viewers, audience.Tap)))
	} else {
		err = r.withCallers(ctx, callers, measure)
	}
	if err != nil {
		return err
	}
	_, r.peakMemory = totalMemory(c)
	likes, err := r.checkTotals(ctx, c)
	if err != nil {
		return err
	}
	r.behind = awaitTotal(ctx, audience, likes)
	return ctx.Err()
}

func (r *roomRound) measureTaps(ctx context.Context, c *cluster, d driver, audience Audience) error {
	if err := rig.Sleep(ctx, quietTime); err != nil {
		return err
	}
	groups, groupsErr := c.sumOf(ctx, c.Nodes, "tally_watch_watchers")
	queries, queriesErr := c.sumOf(ctx, c.Nodes, "tally_live_queries")
	leader, err := c.Leader(ctx)
	if err := errors.Join(err, groupsErr, queriesErr); err != nil {
		return err
	}
	r.watchers = groups + queries
	return r.drive(ctx, c, d, r.sampleScreens(audience),
		r.leader.sample(r.plan, func() []int { return []int{c.Nodes[leader].Process.PID} }),
		r.audience.sample(r.plan, func() []int { return []int{os.Getpid()} }))
}

// totalMemory returns the resident bytes of all nodes together.
func totalMemory(c *cluster) (now, peak int64) {
	for _, pid := range rig.PIDs(c.Nodes) {
		nodeNow, nodePeak := proc.Memory(pid)
		now += nodeNow
		peak += nodePeak
	}
	return now, peak
}

func (r *roomRound) sampleScreens(audience Audience) task {
	return func(ctx context.Context, start time.Time) error {
		for slot := r.plan.From; slot <= r.plan.To; slot++ {
			awaitSlot(ctx, start, slot)
			s := audience.Sample()
			s.at = time.Since(start)
			r.samples = append(r.samples, s)
		}
		return nil
	}
}

// checkTotals compares the counters of each node with the outcomes of the calls, and returns the likes.
func (r *roomRound) checkTotals(ctx context.Context, c *cluster) (int64, error) {
	var room struct{ Counters struct{ Likes, Gifts int } }
	for _, n := range c.Nodes {
		read := func(ctx context.Context) error {
			body, err := c.Call(ctx, n, http.MethodGet, "/v1/groups/"+offer.Room+"/counters")
			if err != nil {
				return err
			}
			return json.Unmarshal(body, &room)
		}
		if err := rig.Until(ctx, read, n); err != nil {
			return 0, err
		}
		err := errors.Join(
			checkTotal("likes", room.Counters.Likes, offer.Sum(r.seen.Slots)),
			checkTotal("gifts", room.Counters.Gifts, r.seen.gifts.all))
		if err != nil {
			return 0, fmt.Errorf("%s: %w", n.ID, err)
		}
	}
	return int64(room.Counters.Likes), nil
}

func checkTotal(key string, total int, calls offer.Slot) error {
	if total < calls.Done || total > calls.Done+calls.Unknown() {
		return fmt.Errorf("the room has %d %s, but %d were acknowledged and %d have an unknown outcome", total, key, calls.Done, calls.Unknown())
	}
	return nil
}

// awaitTotal returns how many viewers still show fewer likes after catchUpTime.
func awaitTotal(ctx context.Context, audience Audience, likes int64) int {
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	for {
		behind := slices.DeleteFunc(audience.Sample().Shown, func(shown int64) bool { return shown >= likes })
		if len(behind) == 0 || rig.Sleep(ctx, offer.SlotTime) != nil {
			return len(behind)
		}
	}
}
