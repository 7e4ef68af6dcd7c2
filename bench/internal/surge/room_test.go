package surge

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"tally/bench/internal/offer"
	"tally/internal/launch"
)

// laggingRoom returns a round with 100 likes per second. One of its two screens is current, and the
// other lags.
func laggingRoom(lag time.Duration) *roomRound {
	r := new(roomRound)
	r.plan = roomPlan(300, 3*time.Second, 10*time.Second)
	for _, due := range r.plan.Due {
		r.seen.Slots = append(r.seen.Slots, offer.Slot{Offered: due, Done: due, Answered: due})
	}
	for slot := r.plan.From; slot <= r.plan.To; slot++ {
		shown := []int64{int64(10 * slot), int64(10 * max(0, slot-slotsIn(lag)))}
		r.samples = append(r.samples, Sample{Shown: shown, at: timeOf(slot)})
	}
	return r
}

func TestAgeOfScreens(t *testing.T) {
	const frozen = time.Hour
	for lag, want := range map[time.Duration]float64{0: 0, 700 * time.Millisecond: 0.7, frozen: 9.8} {
		if got := laggingRoom(lag).age().Seconds(); math.Abs(got-want) > 0.001+want/100 {
			t.Errorf("with a lag of %v, the age is %g s, want %g s", lag, got, want)
		}
	}
}

func TestGoalsOfARoom(t *testing.T) {
	for want, spoil := range map[string]func(*roomRound){
		"":          func(r *roomRound) { r.seen.gifts = score{passed: 99, sent: 100} },
		"gifts":     func(r *roomRound) { r.seen.gifts = score{passed: 98, sent: 100} },
		"likes/s":   func(r *roomRound) { r.seen.Slots[r.plan.From] = offer.Slot{} }, // never sent
		"like":      func(r *roomRound) { r.seen.P99 = likeGoal + 1 },
		"age":       func(r *roomRound) { r.samples = laggingRoom(2 * ageGoal).samples },
		"elections": func(r *roomRound) { r.seen.elections = 1 },
		"screens":   func(r *roomRound) { r.behind = 1 },
	} {
		r := laggingRoom(time.Second)
		spoil(r)
		if got := strings.Join(r.missedGoals(), ","); got != want {
			t.Errorf("missed %q, want %q", got, want)
		}
	}
}

func TestTotalAllowsOnlyUnknownOutcomes(t *testing.T) {
	for total, isRight := range map[int]bool{4: false, 5: true, 7: true, 8: false} {
		if err := checkTotal("likes", total, offer.Slot{Offered: 10, Done: 5, Refused: 3}); (err == nil) != isRight {
			t.Errorf("%d: %v", total, err)
		}
	}
}

func TestBadRoomsAreRefused(t *testing.T) {
	for hint, size := range map[string]int{"--viewers": 0, "ulimit": math.MaxInt, "--every": 1} {
		config := RoomConfig{Sizes: []int{size}}
		if err := config.checkViewers(); err == nil || !strings.Contains(err.Error(), hint) {
			t.Errorf("%s: %v", hint, err)
		}
	}
}

func TestTransportsOfRooms(t *testing.T) {
	rooms := []Room{{Name: "poll", Polls: true}, {Name: "page"}}
	for want, config := range map[string]RoomConfig{
		"[poll page page+socket]": {Rooms: rooms, Taps: []string{"http", "socket"}},
		"--taps must be":          {Rooms: rooms, Taps: []string{"ws"}},
		"use --taps http":         {Rooms: rooms[:1], Taps: []string{"socket"}},
	} {
		if cases, _, err := config.cases(); !strings.Contains(fmt.Sprint(cases, err), want) {
			t.Errorf("got %v, %v, want %s", cases, err, want)
		}
	}
}

func TestProxyGetsOnlyLocalAddresses(t *testing.T) {
	shipped, err := os.ReadFile("../../../" + shippedSettings)
	if err != nil {
		t.Fatal(err)
	}
	nodes := []*launch.Node{{HTTPAddr: "127.0.0.1:1"}, {HTTPAddr: "127.0.0.1:2"}, {HTTPAddr: "127.0.0.1:3"}}
	if _, err := localSettings(string(shipped), "127.0.0.1:4", "127.0.1.1", nodes); err != nil {
		t.Error(err)
	}
	if _, err := localSettings(string(shipped), "127.0.0.1:4", "127.0.1.1", nodes[:2]); err == nil {
		t.Error("the third server has kept its address")
	}
}
