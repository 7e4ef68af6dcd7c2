package surge

import (
	"fmt"
	"html"
	"maps"
	"math"
	"os"
	"slices"
	"strings"

	"tally/bench/internal/turns"
)

// point is in multiples of the capacity.
type point struct{ offered, goodput float64 }

type curve struct {
	label  string
	points []point
}

// curveOf returns a point for each factor: the medians of the load that was really offered, and of
// the goodput in the second half of the surge.
func curveOf(label string, rounds []round) curve {
	loads, goodputs := map[float64][]float64{}, map[float64][]float64{}
	for _, r := range rounds {
		offered, _ := r.rates(r.plan.From)
		_, goodput := r.rates(r.middle())
		loads[r.factor] = append(loads[r.factor], offered)
		goodputs[r.factor] = append(goodputs[r.factor], goodput)
	}
	c := curve{label: label}
	for _, factor := range slices.Sorted(maps.Keys(loads)) {
		c.points = append(c.points, point{turns.Median(loads[factor]), turns.Median(goodputs[factor])})
	}
	return c
}

// The layout, in pixels.
const (
	chartWidth, chartHeight = 680, 320
	plotLeft, plotRight     = 45, 470
	plotTop, plotBottom     = 40, 270
	legendLine              = 20
)

// tick is the distance between the labels of an axis.
const tick = 0.5

// chart draws goodput against offered load, as SVG.
type chart struct {
	strings.Builder
	corner point // at the top right
}

// writeChart does nothing without a file.
func writeChart(file string, curves []curve) error {
	if file == "" {
		return nil
	}
	return os.WriteFile(file, []byte(drawChart(curves)), 0o644)
}

func drawChart(curves []curve) string {
	c := &chart{corner: point{1, 1}}
	for _, one := range curves {
		for _, p := range one.points {
			c.corner.offered = max(c.corner.offered, math.Ceil(p.offered*10)/10)
			c.corner.goodput = max(c.corner.goodput, math.Ceil(p.goodput*10)/10)
		}
	}
	height := max(chartHeight, plotTop+len(curves)*legendLine)
	c.add(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" viewBox="0 0 %[1]d %d" font-family="sans-serif" font-size="13">`, chartWidth, height)
	c.add(`<title>Goodput against offered load</title>`)
	c.add(`<rect width="100%%" height="100%%" fill="#fff"/>`)
	c.drawAxes()
	for i, one := range curves {
		c.drawCurve(i, one)
	}
	c.add(`</svg>`)
	return c.String()
}

func (c *chart) add(format string, arguments ...any) { fmt.Fprintf(c, format+"\n", arguments...) }

func (c *chart) place(p point) (x, y int) {
	x = plotLeft + int(p.offered/c.corner.offered*(plotRight-plotLeft))
	y = plotBottom - int(p.goodput/c.corner.goodput*(plotBottom-plotTop))
	return x, y
}

func (c *chart) text(x, y int, anchor string, text any) {
	c.add(`<text x="%d" y="%d" text-anchor="%s">%s</text>`, x, y, anchor, html.EscapeString(fmt.Sprint(text)))
}

func (c *chart) drawAxes() {
	for value := 0.0; value <= c.corner.offered; value += tick {
		x, _ := c.place(point{offered: value})
		c.add(`<path d="M%d %dV%d" stroke="#ddd"/>`, x, plotTop, plotBottom)
		c.text(x, plotBottom+18, "middle", value)
	}
	for value := 0.0; value <= c.corner.goodput; value += tick {
		_, y := c.place(point{goodput: value})
		c.add(`<path d="M%d %dH%d" stroke="#ddd"/>`, plotLeft, y, plotRight)
		c.text(plotLeft-8, y+4, "end", value)
	}
	c.text(plotLeft, plotTop-16, "start", "goodput, as a multiple of each system's capacity")
	c.text(plotRight, plotBottom+40, "end", "offered load, as a multiple of each system's capacity")
}

func (c *chart) drawCurve(number int, one curve) {
	colors := []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#555"}
	dashes := []string{"none", "7 3", "2 3"}
	color := colors[number%len(colors)]
	var path strings.Builder
	for _, p := range one.points {
		x, y := c.place(p)
		fmt.Fprintf(&path, " %d,%d", x, y)
		c.add(`<circle cx="%d" cy="%d" r="3" fill="%s"/>`, x, y, color)
	}
	x, y := plotRight+15, plotTop+number*legendLine // of its line in the legend
	c.add(`<path d="M%s M%d,%dh24" fill="none" stroke="%s" stroke-width="2" stroke-dasharray="%s"/>`,
		path.String(), x, y, color, dashes[number%len(dashes)])
	c.text(x+30, y+4, "start", one.label)
}
