package main

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"tally/client"
	"tally/counter"
)

// Names can contain "*", "=" and ",". So these likely mistakes get a note, and are not refused.

// notePattern prints a note if a prefix ends like a pattern, and matches no group.
func (p *program) notePattern(ctx context.Context, calls *client.Client, prefix string) {
	if !strings.HasSuffix(prefix, "*") {
		return
	}
	for range calls.Groups(ctx, prefix) { //nolint:errcheck // an error only suppresses the note
		return
	}
	p.noteNoGroup(prefix)
}

func (p *program) noteNoGroup(prefix string) {
	fmt.Fprintf(p.Stderr, "note: no group begins with %q; --prefix is plain text, not a pattern\n", prefix)
}

var commaList = regexp.MustCompile(`^(.*=[+-]?\d+,.*)=`)

// noteCommaLists prints a note for each KEY=VALUE that looks like several, as in likes=1,views=5.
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
