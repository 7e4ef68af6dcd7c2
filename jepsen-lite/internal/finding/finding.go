// Package finding formats the findings of checks. A finding begins with its time in the run, if it
// has one. The terminal, verdict.json and the report's timeline all get the time from there.
package finding

import (
	"fmt"
	"strings"
	"time"
)

// At returns a finding with its time. A negative time means that the time is not known.
func At(at time.Duration, text string) string {
	if at < 0 {
		return text
	}
	return fmt.Sprintf("%.2fs: %s", at.Seconds(), text)
}

// Time returns the time that At gave to a finding.
func Time(finding string) (at time.Duration, found bool) {
	prefix, _, _ := strings.Cut(finding, ": ")
	at, err := time.ParseDuration(prefix)
	return at, err == nil
}
