package surge

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/bench/internal/offer"
)

// collapse returns a round whose system fails from the middle of the surge until some time after it.
func collapse(outlasts time.Duration) round {
	r := round{factor: 2, capacity: 1000, plan: Case{}.plan(1000, 2, 4*time.Second, 5*time.Second)}
	for slot, due := range r.plan.Due {
		done := min(due, 100)
		s := offer.Slot{Offered: due, Done: done, Prompt: done, Answered: done, Refused: due - done}
		if slot >= r.middle() && slot < r.plan.To+slotsIn(outlasts) {
			s = offer.Slot{Offered: due / 2}
		}
		r.Slots = append(r.Slots, s)
	}
	return r
}

func TestRow(t *testing.T) {
	for outlasts, recovery := range map[time.Duration]string{0: "0.0", 2500 * time.Millisecond: "2.5", 4500 * time.Millisecond: ">4.0"} {
		r := collapse(outlasts)
		r.gifts = score{sent: 40}
		want := "1000/s - 2.00 1.50 0.50 0.00 0 0 33.3% 33.3% - " + recovery + " s 0/40 - - - -"
		if got := strings.Join(strings.Fields(row(r)), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEachCellHasItsOwnMedian(t *testing.T) {
	rounds := []round{collapse(0), collapse(time.Second), collapse(5 * time.Second), collapse(0)}
	rounds[0].capacity, rounds[1].capacity = 500, 250
	rounds[0].P50, rounds[2].P50 = 9*time.Millisecond, 7*time.Millisecond
	rounds[3].factor = 3
	want := "500/s - 2.00 3.00 1.00 0.00 7 0 33.3% 33.3% - 1.0 s - - - - - " +
		"1000/s - 3.00 1.50 0.50 0.00 0 0 33.3% 33.3% - 0.0 s - - - - -"
	if got := strings.Join(strings.Fields(medianRows(rounds)), " "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCapacityIsCorrectedForDrift(t *testing.T) {
	for during, want := range map[speed]string{0: "1000/s - 2.00 1.50 0.50", 20: "500/s 0.50 2.00 3.00 1.00"} {
		r := collapse(0)
		r.speed = during
		r.setCapacity(capacity{750, 30}, capacity{1250, 50})
		if got := strings.Join(strings.Fields(row(r))[:5], " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestChartHasTheRealLoad(t *testing.T) {
	c := curveOf("a<b", []round{collapse(0)})
	if want := []point{{1.5, 0}}; !slices.Equal(c.points, want) {
		t.Errorf("got %v, want %v", c.points, want)
	}
	var svg struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(drawChart([]curve{c})), &svg); err != nil || !slices.Contains(svg.Texts, c.label) {
		t.Error(svg.Texts, err)
	}
}

func TestBadSettingsAreRefused(t *testing.T) {
	for flag, config := range map[string]Config{
		"--factors": {Factors: []float64{factorMax + 1}}, "--time": {Time: time.Millisecond}, "--after": {After: -1}, "--rounds": {},
	} {
		if err := config.check(); err == nil || !strings.Contains(err.Error(), flag) {
			t.Errorf("%s: %v", flag, err)
		}
	}
}
