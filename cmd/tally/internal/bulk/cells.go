package bulk

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"tally/counter"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/timetext"
)

// exactDigitsMax is how many digits a spreadsheet keeps of a number.
const exactDigitsMax = 15

var (
	withExponent = regexp.MustCompile(`^[+-]?\d+([.,]\d*)?[eE][+-]?\d+$`)
	// One separator before three digits is a decimal mark in some countries, and not in others.
	ambiguousNumber = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}[.,]\d{3}$`)
	// The parts of these are the whole number and the fraction.
	formattedNumbers = []*regexp.Regexp{
		regexp.MustCompile(`^([+-]?\d+)(?:[.,](\d+))?$`),
		regexp.MustCompile(`^([+-]?[1-9]\d{0,2}(?:,\d{3})+)(?:\.(\d+))?$`),
		regexp.MustCompile(`^([+-]?[1-9]\d{0,2}(?:\.\d{3})+)(?:,(\d+))?$`),
		regexp.MustCompile(`^([+-]?[1-9]\d{0,2}(?:[\p{Zs}'’]\d{3})+)(?:[.,](\d+))?$`),
	}
)

// parseValue parses a whole number in any notation that has only one meaning. thousands is
// Options.Thousands.
func parseValue(cell string, thousands bool) (int64, error) {
	text := strings.TrimPrefix(strings.TrimSpace(cell), textMark)
	if value, err := strconv.ParseInt(text, 10, 64); err == nil {
		return value, nil
	}
	wrong := func(cause string) (int64, error) { return 0, fmt.Errorf("the value %s %s", hint.Shorten(cell), cause) }
	switch text = strings.Replace(text, "\u2212", "-", 1); {
	case text == "":
		return 0, errors.New("the value is empty; write 0, or pass --empty '' to leave out such rows")
	case withExponent.MatchString(text):
		return wrong("has an exponent, so digits may be lost; write all digits, and in a spreadsheet format the column as text")
	case ambiguousNumber.MatchString(text) && thousands:
		text = strings.Map(keepDigit, text)
	case ambiguousNumber.MatchString(text):
		return wrong("is ambiguous: the separator can mark thousands or a fraction; if it marks thousands, pass --thousands")
	}
	for _, format := range formattedNumbers {
		parts := format.FindStringSubmatch(text)
		if parts == nil {
			continue
		}
		digits := strings.Map(keepDigit, parts[1])
		value, err := strconv.ParseInt(digits, 10, 64)
		switch {
		case strings.Trim(parts[2], "0") != "":
			return wrong("has a fraction; counters are whole numbers, so count in a smaller unit")
		case err != nil:
			return wrong("does not fit a signed 64-bit integer")
		case parts[2] != "" && len(strings.TrimPrefix(digits, "-")) > exactDigitsMax:
			return wrong("was a floating-point number, so it may be rounded; write it as an integer")
		}
		return value, nil
	}
	return wrong("is not a whole number; write only digits, such as 1200 or -3, or pass this text to --empty if it stands for no value")
}

func keepDigit(r rune) rune {
	if r == '-' || '0' <= r && r <= '9' {
		return r
	}
	return -1
}

var withoutZone = regexp.MustCompile(`^\d{4}-\d\d-\d\d([T ][\d:.]+)?$`)

// parseExpiry parses a time with its zone, a duration, or a word for none.
func parseExpiry(cell string) (counter.Expiry, error) {
	text := strings.TrimSpace(cell)
	upper := strings.ToUpper(text)
	switch upper {
	case "", "NONE", "NEVER", "NULL", `\N`, "INFINITY":
		return counter.Expiry{Rule: counter.ExpireNever}, nil
	}
	if date, clock, found := strings.Cut(upper, " "); found && len(date) == len(time.DateOnly) {
		upper = date + "T" + clock
	}
	upper = strings.Replace(strings.ReplaceAll(upper, " ", ""), "UTC", "Z", 1)
	// The second form has no stray spaces. A file means the same on each machine, so no zone is local.
	for _, form := range []string{text, upper} {
		if at, err := timetext.ParseTime(form, time.UTC); err == nil {
			text = counter.TimeText(at.UnixMilli())
			break
		}
	}
	expiry, refusal := counter.ParseExpiry(text)
	if refusal == nil {
		return expiry, nil
	}
	cause := "is neither a time such as 2099-01-01T00:00:00Z nor a duration such as 24h"
	if _, err := strconv.ParseFloat(text, 64); err == nil && strings.ContainsAny(text, "0123456789") {
		cause = "is a number without a unit; write a time such as 2099-01-01T00:00:00Z, a duration such as 60s, or nothing"
	} else if withoutZone.MatchString(text) {
		cause = "has no time zone; write it like 2099-01-01T00:00:00Z or 2099-01-01T00:00:00+01:00"
	} else if expiry.Rule != counter.KeepExpiry {
		cause = "is out of range: " + refusal.Detail
	}
	return expiry, fmt.Errorf("the expiry %s %s", hint.Shorten(cell), cause)
}
