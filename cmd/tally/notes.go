package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"tally/client"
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
