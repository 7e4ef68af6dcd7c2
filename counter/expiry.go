package counter

import (
	"errors"
	"strings"
	"time"

	"tally/internal/encoding/timetext"
)

// Expiry sets the expiry time of the counters in an operation. The zero value leaves their expiry
// times unchanged.
type Expiry struct {
	Rule ExpiryRule
	// IfNone changes only counters that have no expiry yet.
	IfNone bool
	// Existing requires every counter in the operation to exist and, with ExpireNever, to have an
	// expiry. Otherwise the mutation fails with CounterNotFound, and Error.Value is the number of
	// counters in the group.
	Existing bool
	// Ms is the duration for ExpireAfter, and the Unix time for ExpireAt, in milliseconds.
	Ms int64
}

// ExpiryRule is a kind of Expiry. The numbers are on disk and on the wire: never reorder or reuse
// them.
type ExpiryRule uint8

// The expiry rules.
const (
	KeepExpiry    ExpiryRule = 0
	ExpireNever   ExpiryRule = 1
	ExpireAfter   ExpiryRule = 2 // expire Expiry.Ms milliseconds after the change
	ExpireAt      ExpiryRule = 3
	expiryRuleMax            = ExpireAt
)

// Known reports whether r is a defined rule.
func (r ExpiryRule) Known() bool { return r <= expiryRuleMax }

// Limits on a time to live and on an absolute expiry time.
const (
	ExpiryMin = time.Second
	ExpiryMax = 10 * 365 * 24 * time.Hour
	// ExpiryTimeMaxMs is the last millisecond of the year 9999, the latest time that RFC 3339 can
	// express.
	ExpiryTimeMaxMs = 253402300799999
)

// ParseExpiry parses a duration such as "30s" or "7d", a time such as "2099-01-01T00:00:00Z", or
// "none". A time can have any common format, but must be in UTC or have an offset.
func ParseExpiry(text string) (Expiry, *Error) {
	if text == "none" {
		return Expiry{Rule: ExpireNever}, nil
	}
	expiry := Expiry{}
	if d, err := timetext.ParseDuration(text); err == nil {
		expiry = Expiry{Rule: ExpireAfter, Ms: d.Milliseconds()}
	} else if t, err := parseTime(text); err == nil {
		expiry = Expiry{Rule: ExpireAt, Ms: t.UnixMilli()}
	} else if !errors.Is(err, timetext.ErrNoTime) {
		return expiry, Errorf(InvalidRequest, "%s needs a time zone as Z or an offset, as in \"2099-01-01T00:00:00+08:00\"", quote(text))
	} else {
		return expiry, Errorf(InvalidRequest, "%s is neither a duration such as \"30s\" or \"24h\", nor a time such as \"2099-01-01T00:00:00Z\", nor \"none\"", quote(text))
	}
	return expiry, expiry.check()
}

// parseTime tries RFC 3339 first, because that is much faster.
func parseTime(text string) (time.Time, error) {
	const bytesMax = 200 // a longer text is no time, and is slow to match
	if t, err := time.Parse(time.RFC3339, strings.ToUpper(text)); err == nil {
		return t, nil
	}
	if len(text) > bytesMax {
		return time.Time{}, timetext.ErrNoTime
	}
	return timetext.ParseTime(text, time.UTC) // all nodes must read the same time
}

// String is the inverse of ParseExpiry.
func (e Expiry) String() string {
	switch e.Rule {
	case ExpireNever:
		return "none"
	case ExpireAfter:
		return (time.Duration(e.Ms) * time.Millisecond).String()
	case ExpireAt:
		return TimeText(e.Ms)
	}
	return ""
}

// TimeText returns a Unix time in milliseconds as text, such as "2099-01-01T00:00:00.000Z".
func TimeText(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

func (e Expiry) check() *Error {
	switch {
	case !e.Rule.Known(), e.Existing && e.Rule == KeepExpiry:
		return Errorf(InvalidRequest, "expiry rule %d is unknown", e.Rule).WithParam("ttl")
	case e.Rule == ExpireAfter && (e.Ms < ExpiryMin.Milliseconds() || e.Ms > ExpiryMax.Milliseconds()):
		return Errorf(InvalidRequest, "a time to live must be between 1s and %dh, which is 10 years", int(ExpiryMax.Hours())).WithParam("ttl")
	case e.Rule == ExpireAt && (e.Ms <= 0 || e.Ms > ExpiryTimeMaxMs):
		return Errorf(InvalidRequest, "the time at which a counter expires must be between 1970 and 9999").WithParam("ttl")
	case e.Rule == ExpireNever && e.IfNone:
		return Errorf(InvalidRequest, "\"none\" has no effect on counters without an expiry; send it as \"ttl\"").WithParam("ttl")
	}
	return nil
}
