package timetext

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// ErrNoTime means that a text has none of the known forms.
var ErrNoTime = errors.New("not a time")

// layouts returns the known forms without their weekday and zone. Seconds may have a fraction.
func layouts() []string {
	return []string{
		"2006-01-02T15:04:05", "2006-01-02T15:04", "20060102T150405", // ISO 8601
		"2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02", // databases, systemd
		"Jan 2 15:04:05 2006", "Jan 2 3:04:05 PM 2006", "2 Jan 15:04:05 2006", // date, git
		"2 Jan 2006 15:04:05", "2 Jan 2006 3:04:05 PM", // date, mail, HTTP
		"2/Jan/2006:15:04:05", "2006/01/02 15:04:05", // web servers
		"Jan 2 2006 15:04:05", // JavaScript
	}
}

var (
	// decoration matches a weekday at the beginning. At the end, it matches the name of a zone in
	// parentheses or after Java's bracket, and Go's monotonic clock.
	decoration = regexp.MustCompile(`^(MON|TUE|WED|THU|FRI|SAT|SUN),? | \(.*\)$|\[[\w/:+-]+$| M=[+-][\d.]+$`)
	// zoned matches the text up to the time of day, an offset or else the name of a zone, and a year.
	zoned = regexp.MustCompile(`^(.*?(?::\d\d|T\d{6})(?:[.,]\d+)?(?: [AP]M)?(?: \d{4})?) ?` +
		`(?:(?:GMT|UTC)?([+-]\d\d(?::?\d\d)?)(?: [A-Z]{3,5}| [+-]\d+)?|(Z|[A-Z]{3,5}))( \d{4})?$`)
)

// ParseTime reads a time with its zone, or Unix seconds after an "@". Names of zones are ambiguous,
// so it takes only UTC and the names that local uses.
func ParseTime(text string, local *time.Location) (time.Time, error) {
	if seconds, ok := strings.CutPrefix(text, "@"); ok {
		since, err := time.ParseDuration(seconds + "s")
		if err != nil || strings.Trim(seconds, "0123456789.") != "" {
			return time.Time{}, ErrNoTime
		}
		return time.Unix(0, 0).Add(since).UTC(), nil
	}
	plain := strings.Join(strings.Fields(strings.ToUpper(strings.Trim(text, "[]"))), " ")
	plain = decoration.ReplaceAllString(plain, "")
	offset, name := "", ""
	if match := zoned.FindStringSubmatch(plain); match != nil {
		plain, offset, name = match[1]+match[4], match[2], match[3]
	}
	for _, layout := range layouts() {
		if clock, err := time.Parse(layout, plain); err == nil {
			return inZone(clock, offset, name, local)
		}
	}
	return time.Time{}, ErrNoTime
}

// ParseDate reads a date such as 2026-01-31, and returns the first moment of that day in local.
// time.ParseInLocation cannot do that, because daylight saving time can skip or repeat midnight.
func ParseDate(text string, local *time.Location) (time.Time, error) {
	midnight, err := time.Parse(time.DateOnly, text)
	if err != nil {
		return time.Time{}, ErrNoTime
	}
	// No zone is a whole day ahead of UTC, and clocks change only at whole minutes.
	for at := midnight.Add(-24 * time.Hour).In(local); ; at = at.Add(time.Minute) {
		if _, offset := at.Zone(); at.Unix()+int64(offset) >= midnight.Unix() {
			return at, nil
		}
	}
}

// inZone returns the time at which the clocks of a zone showed what clock shows in UTC.
func inZone(clock time.Time, offset, name string, local *time.Location) (time.Time, error) {
	const layout = "2006-01-02T15:04:05.999999999"
	text := clock.Format(layout)
	switch {
	case offset != "":
		withMinutes := (strings.ReplaceAll(offset, ":", "") + "00")[:len("-0700")]
		at, err := time.Parse(layout+"-0700", text+withMinutes)
		if err != nil {
			return time.Time{}, ErrNoTime
		}
		return at, nil
	case name == "":
		return time.Time{}, fmt.Errorf("the time has no zone; write %sZ for UTC, or add an offset such as +01:00", text)
	case name == "Z" || name == "UTC" || name == "GMT":
		return clock, nil
	}
	// For a name that local lacks, package time invents a zone with the offset 0.
	at, err := time.ParseInLocation(layout+" MST", text+" "+name, local)
	if err != nil || at.Location() != local {
		return time.Time{}, fmt.Errorf("%s is not the zone of this machine; replace it with its offset, as in %s+01:00", name, text)
	}
	return at, nil
}
