// Package report writes the HTML report of a run, report.html. It needs no other files. Each group
// that is not linearizable, or not known to be, has a page made by porcupine.
//
// The report never says that a run has passed, only that no violation was found in a number of
// operations.
//
//	page.go        the data of page.html
//	latency.go     operations by kind, with percentiles
//	series.go      rates and latencies over time
//	faults.go      faults with their start and end
//	violations.go  failed checks, and their findings over time
//	picture.go     the picture of all that over time
//	svg.go         rectangles, lines and text in SVG
package report
