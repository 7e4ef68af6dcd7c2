package timetext_test

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no zones

	"tally/internal/encoding/timetext"
)

func TestParseDuration(t *testing.T) {
	for text, hours := range map[string]time.Duration{"7d": 168, "1d12h": 36, "1.5d": 36, "-1d60m": -25, "0d": 0, "2h": 2} {
		if got, err := timetext.ParseDuration(text); got != hours*time.Hour || err != nil {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "d", "7", "7days", "1d1d", "1d-1h", "1d5", "1h1d", "1..d", "106752d", "106751d24h"} {
		if got, err := timetext.ParseDuration(text); err == nil {
			t.Errorf("%q: got %v", text, got)
		}
	}
}

func TestParseTime(t *testing.T) {
	want, local := time.Date(2030, 1, 1, 14, 2, 0, 0, time.UTC), time.FixedZone("CET", 3600)
	for _, text := range []string{
		"2030-01-01T14:02:00Z", "2030-01-01t14:02z", "2030-01-01T15:02:00.000+0100", "2030-01-01T19:32:00,000+05:30", "20300101T140200.000Z",
		"2030-01-01 09:02:00-05", "2030-01-01 15:02:00 +0100 CET", "2030-01-01 14:02:00.000 UTC", "Tue 2030-01-01 15:02:00 CET",
		"Tue Jan  1 14:02:00 UTC 2030", "Tue Jan  1 03:02:00 PM CET 2030", "Tue Jan  1 22:02:00 +08 2030", "Tue 01 Jan 2030 02:02:00 PM UTC",
		"Tue  1 Jan 14:02:00 GMT 2030", "Tue, 01 Jan 2030 14:02:00 GMT", "Tue Jan 1 15:02:00 2030 +0100", "[01/Jan/2030:14:02:00 +0000]",
		"Tue Jan 01 2030 15:02:00 GMT+0100 (Central European Standard Time)", "@1893506520",
	} {
		if got, err := timetext.ParseTime(text, local); !got.Equal(want) || err != nil {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"2030-01-01 14:02:00": "no zone; write 2030-01-01T14:02:00Z", "2030-01-01": "no zone", "Jan 1 2:02:00 PM 2030": "no zone",
		"2030-01-01 14:02:00 CST": "CST is not the zone", "14:02": "not a time", "2030-01-01T14:02:00+99": "not a time", "@5m": "not a time",
	} {
		if got, err := timetext.ParseTime(text, local); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want %q", text, got, err, want)
		}
	}
}

func TestParseDate(t *testing.T) {
	for _, c := range []struct{ zone, date, want string }{
		{"Asia/Kathmandu", "2026-09-06", "2026-09-05T18:15:00Z"},
		{"Pacific/Kiritimati", "2026-09-06", "2026-09-05T10:00:00Z"},
		{"America/Santiago", "2026-09-06", "2026-09-06T04:00:00Z"}, // midnight is skipped
		{"Asia/Beirut", "2026-03-29", "2026-03-28T22:00:00Z"},      // the same, east of UTC
		{"America/Santiago", "2026-04-05", "2026-04-05T04:00:00Z"}, // the hour before midnight is repeated
		{"America/Havana", "2026-11-01", "2026-11-01T04:00:00Z"},   // midnight is repeated
		{"Asia/Amman", "2021-10-29", "2021-10-28T21:00:00Z"},       // the same, east of UTC
		{"Pacific/Apia", "2011-12-30", "2011-12-30T10:00:00Z"},     // the whole day is skipped
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := timetext.ParseDate(c.date, zone); err != nil || got.UTC().Format(time.RFC3339) != c.want {
			t.Errorf("%s in %s: got %v, %v; want %s", c.date, c.zone, got.UTC(), err, c.want)
		}
	}
	for _, text := range []string{"", "2026-02-30", "2026-09-06T00:00"} {
		if got, err := timetext.ParseDate(text, time.UTC); err == nil {
			t.Errorf("%q: got %v", text, got)
		}
	}
}

// FuzzParse checks that every text that the standard library reads keeps its meaning.
func FuzzParse(f *testing.F) {
	f.Add("2030-01-01T15:02:00.5+01:00")
	f.Add("1d12h")
	f.Fuzz(func(t *testing.T, text string) {
		at, _ := timetext.ParseTime(text, time.UTC)
		if want, err := time.Parse(time.RFC3339, text); err == nil && !at.Equal(want) {
			t.Errorf("got %v, want %v", at, want)
		}
		d, _ := timetext.ParseDuration(text)
		if want, err := time.ParseDuration(text); err == nil && d != want {
			t.Errorf("got %v, want %v", d, want)
		}
	})
}
