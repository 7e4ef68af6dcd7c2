package report

import (
	"fmt"
	"html/template"
	"math"
	"slices"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

// Sizes in pixels.
const (
	pictureWidth = 1180
	marginLeft   = 64
	marginRight  = 20
	panelHeight  = 190
	panelGap     = 46
	laneHeight   = 18
	marksMax     = 15 // on the time axis
)

// drawRun shows violations, latencies, rates and leaders over time, with the faults in the background.
func drawRun(h *history.History, leaders []Leader, failed []failedCheck) template.HTML {
	d := &drawing{width: pictureWidth, height: 34}
	drawViolations(d, h, failed)
	s := newSeries(h)
	drawLatencies(d.panel(h, panelHeight), &s, h)
	drawRates(d.panel(h, panelHeight), &s)
	if len(leaders) > 0 {
		drawLeaders(d, h, leaders)
	}
	return d.html()
}

// panel is a part of the picture with a horizontal time axis.
type panel struct {
	*drawing
	left, right, top, bottom float64
	duration                 time.Duration
}

// panel adds a panel below the existing ones, with the faults drawn in its background.
func (d *drawing) panel(h *history.History, height float64) *panel {
	p := &panel{drawing: d, left: marginLeft, right: pictureWidth - marginRight, top: d.height, bottom: d.height + height, duration: h.Duration}
	d.height = p.bottom + panelGap
	p.rectangle("panel", point{p.left, p.top}, point{p.right, p.bottom}, "")
	step := stepFor(h.Duration, marksMax)
	for mark := range h.Duration/step + 1 {
		x := p.x(mark * step)
		p.line("grid", point{x, p.top}, point{x, p.bottom})
		p.text("mark", "middle", point{x, p.bottom + 14}, "%v", mark*step)
	}
	for _, f := range faultsOf(h) {
		right := max(p.x(f.End), p.x(f.Begin)+1) // short faults are visible too
		p.rectangle(f.family(), point{p.x(f.Begin), p.top}, point{right, p.bottom},
			fmt.Sprintf("%s %v, %.1f s to %.1f s", f.Kind, f.Targets, f.Begin.Seconds(), f.End.Seconds()))
	}
	return p
}

func (p *panel) x(at time.Duration) float64 {
	return p.left + (p.right-p.left)*float64(max(0, at))/float64(max(1, p.duration))
}

func (p *panel) title(format string, arguments ...any) {
	p.text("title", "start", point{p.left, p.top - 10}, format, arguments...)
}

// level draws a horizontal line with its value.
func (p *panel) level(y float64, format string, value float64) {
	p.line("grid", point{p.left, y}, point{p.right, y})
	p.text("mark", "end", point{p.left - 6, y + 4}, format, value)
}

// series draws one value per interval, with gaps where there is none.
func (p *panel) series(class string, s *series, value func(slot) (y float64, ok bool)) {
	var points []point
	for i, at := range s.slots {
		if y, ok := value(at); ok {
			points = append(points, point{p.x(time.Duration(i)*s.step + s.step/2), y})
			continue
		}
		p.line(class, points...)
		points = nil
	}
	p.line(class, points...)
}

// The limits of the latency axis. Values beyond them are drawn at the limit.
const (
	latencyMin = 100 * time.Microsecond
	latencyMax = 10 * time.Second
)

func drawLatencies(p *panel, s *series, h *history.History) {
	p.title("Latency of answered operations by the time they were sent: p50, p90, p99 of each %v; dots: outcome unknown (red), failed (grey)", s.step)
	y := func(d time.Duration) float64 {
		d = min(max(d, latencyMin), latencyMax)
		share := math.Log(float64(d)/float64(latencyMin)) / math.Log(float64(latencyMax)/float64(latencyMin))
		return p.bottom - (p.bottom-p.top)*share
	}
	for d := latencyMin; d <= latencyMax; d *= 10 {
		p.level(y(d), "%g ms", float64(d)/float64(time.Millisecond))
	}
	for _, o := range sample(unanswered(h)) {
		class := "fail"
		if o.Unknown() {
			class = "info"
		}
		p.dot(class, point{p.x(o.Invoked), y(o.Returned - o.Invoked)})
	}
	p.series("p99", s, func(at slot) (float64, bool) { return y(at.latency.P99), at.ok > 0 })
	p.series("p90", s, func(at slot) (float64, bool) { return y(at.latency.P90), at.ok > 0 })
	p.series("p50", s, func(at slot) (float64, bool) { return y(at.latency.P50), at.ok > 0 })
}

func drawRates(p *panel, s *series) {
	most := 1.0
	for _, at := range s.slots {
		most = max(most, s.perSecond(max(at.ok, at.fail, at.info)))
	}
	top := niceAbove(most)
	y := func(rate float64) float64 { return p.bottom - (p.bottom-p.top)*rate/top }
	p.title("Operations per second: answered (blue), failed (grey), unknown (red)")
	for part := range 5 {
		rate := top * float64(part) / 4
		p.level(y(rate), "%g", rate)
	}
	p.series("fail", s, func(at slot) (float64, bool) { return y(s.perSecond(at.fail)), true })
	p.series("info", s, func(at slot) (float64, bool) { return y(s.perSecond(at.info)), true })
	p.series("ok", s, func(at slot) (float64, bool) { return y(s.perSecond(at.ok)), true })
}

// niceAbove returns a round number that is at least most.
func niceAbove(most float64) float64 {
	for unit := 1.0; ; unit *= 10 {
		for _, factor := range []float64{1, 2, 4, 8} {
			if factor*unit >= most {
				return factor * unit
			}
		}
	}
}

// drawLeaders draws a lane for each machine that has led.
func drawLeaders(d *drawing, h *history.History, leaders []Leader) {
	var machines []string
	for _, l := range leaders {
		machines = append(machines, l.Machine)
	}
	slices.Sort(machines)
	machines = slices.Compact(machines)
	p := d.panel(h, float64(len(machines)*laneHeight))
	p.title("Leaders with their terms")
	lane := func(machine string) float64 { return p.top + float64(slices.Index(machines, machine)*laneHeight) }
	for _, machine := range machines {
		p.text("mark", "end", point{p.left - 6, lane(machine) + 13}, "%s", machine)
	}
	for _, l := range leaders {
		top, left, right := lane(l.Machine), p.x(l.From), max(p.x(l.To), p.x(l.From)+1)
		p.rectangle("leader", point{left, top + 2}, point{right, top + laneHeight - 2}, fmt.Sprintf("%s leads in term %d", l.Node, l.Term))
		if right-left > 26 {
			p.text("on-leader", "middle", point{(left + right) / 2, top + 13}, "%d", l.Term)
		}
	}
}

// dotsMax is the maximum number of dots in a picture.
const dotsMax = 4000

// unanswered returns the operations that failed or whose outcome is unknown.
func unanswered(h *history.History) []*history.Operation {
	var list []*history.Operation
	for i := range h.Operations {
		if o := &h.Operations[i]; !checker.WasServed(o) && o.Outcome != "" {
			list = append(list, o)
		}
	}
	return list
}

// sample returns every n-th operation, so that there are at most dotsMax.
func sample(list []*history.Operation) []*history.Operation {
	n := len(list)/dotsMax + 1
	if n == 1 {
		return list
	}
	var some []*history.Operation
	for i, o := range list {
		if i%n == 0 {
			some = append(some, o)
		}
	}
	return some
}
