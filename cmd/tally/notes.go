package main

import (
	"fmt"
	"io"
	"regexp"
	"time"

	"tally/counter"
)

var commaList = regexp.MustCompile(`^(.*=[+-]?\d+,.*)=`)

// noteCommaLists prints a note for each KEY=VALUE that looks like several, as in likes=1,views=5.
// It is not refused, because names can contain "=" and ",".
func (p *program) noteCommaLists(args []string) {
	for _, arg := range args {
		if match := commaList.FindStringSubmatch(arg); match != nil {
			fmt.Fprintf(p.Stderr, "note: %q is the name of one counter; separate several with spaces\n", match[1])
		}
	}
}

// notePastDeadline prints a note if an expiry is a time in the past. It is valid, and deletes data.
func notePastDeadline(stderr io.Writer, expiry counter.Expiry) {
	if expiry.Rule == counter.ExpireAt && expiry.Ms <= time.Now().UnixMilli() {
		fmt.Fprintf(stderr, "note: %s is in the past, so everything with this expiry time expires at once\n", expiry)
	}
}
