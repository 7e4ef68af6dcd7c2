// Package timetext reads times and durations as people and other programs write them. It reads no
// clock.
package timetext

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

const hoursPerDay = 24

// withDays matches a sign, a number of days, and smaller units.
var withDays = regexp.MustCompile(`^([+-]?)([0-9.]+)d([0-9.].*[a-z])?$`)

// ParseDuration is like time.ParseDuration, but the text may begin with days of 24 hours, as in
// "7d" or "1d12h".
func ParseDuration(text string) (time.Duration, error) {
	if !strings.Contains(text, "d") {
		return time.ParseDuration(text)
	}
	if match := withDays.FindStringSubmatch(text); match != nil {
		sign, days, rest := match[1], match[2], match[3]
		asHours, err := time.ParseDuration(days + "h")
		if err == nil && asHours <= math.MaxInt64/hoursPerDay {
			if d, err := time.ParseDuration(sign + (asHours * hoursPerDay).String() + rest); err == nil {
				return d, nil
			}
		}
	}
	return 0, fmt.Errorf("invalid duration %q", text)
}
