package report

import (
	"fmt"
	"html"
	"html/template"
	"strings"
)

// drawing is an SVG image. The style sheet in page.html has the colours of the classes.
type drawing struct {
	shapes strings.Builder
	width  int
	height float64
}

type point struct{ x, y float64 }

// rectangle draws a rectangle between two corners. A tooltip may be empty.
func (d *drawing) rectangle(class string, from, to point, tooltip string) {
	fmt.Fprintf(&d.shapes, `<rect class="%s" x="%.1f" y="%.1f" width="%.1f" height="%.1f">`, class, from.x, from.y, to.x-from.x, to.y-from.y)
	if tooltip != "" {
		fmt.Fprintf(&d.shapes, "<title>%s</title>", html.EscapeString(tooltip))
	}
	d.shapes.WriteString("</rect>")
}

func (d *drawing) line(class string, points ...point) {
	if len(points) < 2 {
		return
	}
	fmt.Fprintf(&d.shapes, `<polyline class="%s" points="`, class)
	for _, at := range points {
		fmt.Fprintf(&d.shapes, "%.1f,%.1f ", at.x, at.y)
	}
	d.shapes.WriteString(`"/>`)
}

func (d *drawing) dot(class string, at point) {
	fmt.Fprintf(&d.shapes, `<circle class="%s" cx="%.1f" cy="%.1f" r="1.6"/>`, class, at.x, at.y)
}

// text writes text. anchor is start, middle or end: the part of the text that is at the point.
func (d *drawing) text(class, anchor string, at point, format string, arguments ...any) {
	fmt.Fprintf(&d.shapes, `<text class="%s" text-anchor="%s" x="%.1f" y="%.1f">%s</text>`, class, anchor, at.x, at.y,
		html.EscapeString(fmt.Sprintf(format, arguments...)))
}

func (d *drawing) html() template.HTML {
	// All text was escaped above.
	return template.HTML(fmt.Sprintf(`<svg viewBox="0 0 %d %.0f" role="img" aria-label="latency, rate, faults and leaders over time">%s</svg>`,
		d.width, d.height, d.shapes.String()))
}
