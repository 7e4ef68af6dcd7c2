package surge

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"tally/bench/internal/offer"
	"tally/internal/launch/load"
)

const roomLegend = `+socket      the taps are requests on the socket; in other rows, they are HTTP requests
likes/s      those that succeeded, of those that were due
like, age    p99 in ms: from when a tap was due, and since more likes were acknowledged than a viewer shows
bytes/s      of the messages to one viewer, without framing and TLS; responses to taps count only on a socket
resets       of all watches; reconnects are those of all subscriptions
gifts        changes by a service that succeeded within 2 s
CPU          percent of a core: the leader/each follower/the viewers/HAProxy; the last two share another core
MiB          the peak of the largest node/of all three
KiB          for one viewer: the growth from empty nodes to their peaks
files        the most that one node had open
watchers     watched groups and live queries for one viewer; each counts once towards --max-watchers
missed       goals: all likes, a like within %v, an age within %v, %d%% of the gifts, no election,
             and the total on all screens in the end

`

const (
	likeGoal         = 2 * time.Second
	ageGoal          = 3 * time.Second
	giftsGoalPercent = 99

	roomFormat = "%-20v %7v %11v %6v %6v %7v %7v %10v %7v %9v %11v %9v %4v %6v %8v  %v\n"
)

func printRoomHeading() {
	fmt.Printf(roomLegend, likeGoal, ageGoal, giftsGoalPercent)
	fmt.Printf(roomFormat, "", "viewers", "likes/s", "like", "age", "bytes/s", "resets", "reconnects", "gifts", "elections",
		"CPU", "MiB", "KiB", "files", "watchers", "missed")
}

func (r *roomRound) print() {
	fmt.Print(r.row())
	r.seen.printFailures()
}

func (r *roomRound) row() string {
	length, viewers := timeOf(r.plan.To-r.plan.From), r.subject.callers.Viewers
	first, last := r.samples[0], r.samples[len(r.samples)-1]
	perSecond := func(count int) int { return int(float64(count) / length.Seconds()) }
	done, due := r.likes()
	follower := (r.seen.nodes.cpu - r.leader.cpu) / 2
	callers := r.seen.callers.cpu + r.audience.cpu
	return fmt.Sprintf(roomFormat, r.subject.name, viewers,
		pair(perSecond(done), perSecond(due)), r.seen.P99.Milliseconds(), r.age().Milliseconds(),
		perSecond(int(last.Bytes-first.Bytes))/viewers, last.Resets-first.Resets, last.Reconnects-first.Reconnects,
		pair(r.seen.gifts.passed, r.seen.gifts.sent), r.seen.elections,
		fmt.Sprintf("%d/%d/%d/%d", 100*r.leader.cpu/length, 100*follower/length, 100*callers/length, 100*r.seen.proxies.cpu/length),
		pair(int(r.seen.nodes.memory>>20), int(r.peakMemory>>20)), (r.peakMemory-r.emptyMemory)/1024/int64(viewers),
		r.seen.nodes.files, fmt.Sprintf("%.2f", float64(r.watchers)/float64(viewers)),
		cmp.Or(strings.Join(r.missedGoals(), ","), "-"))
}

func (r *roomRound) likes() (done, due int) {
	for slot := r.plan.From; slot < r.plan.To; slot++ {
		done += r.seen.Slots[slot].Done
		due += r.plan.Due[slot]
	}
	return done, due
}

// age returns the p99 of all screens in all samples, so a viewer who gets no message counts, too.
func (r *roomRound) age() time.Duration {
	// outdated[n] is when more than n likes were acknowledged, interpolated within its slot.
	var outdated []time.Duration
	for slot, s := range r.seen.Slots {
		for i := range s.Answered {
			outdated = append(outdated, timeOf(slot)+offer.SlotTime*time.Duration(i)/time.Duration(s.Answered))
		}
	}
	ages := load.NewLatencies()
	for _, s := range r.samples {
		for _, shown := range s.Shown {
			var age time.Duration
			if int(shown) < len(outdated) {
				age = max(0, s.at-outdated[shown])
			}
			ages.Record(age)
		}
	}
	return ages.Summary().P99
}

func (r *roomRound) missedGoals() (missed []string) {
	done, due := r.likes()
	for _, goal := range []struct {
		name  string
		isMet bool
	}{
		{"likes/s", done == due},
		{"like", r.seen.P99 <= likeGoal},
		{"age", r.age() <= ageGoal},
		{"gifts", 100*r.seen.gifts.passed >= giftsGoalPercent*r.seen.gifts.sent},
		{"elections", r.seen.elections == 0},
		{"screens", r.behind == 0},
	} {
		if !goal.isMet {
			missed = append(missed, goal.name)
		}
	}
	return missed
}
