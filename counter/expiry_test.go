package counter_test

import (
	"testing"

	"tally/counter"
)

func TestParseExpiry(t *testing.T) {
	for text, want := range map[string]counter.Expiry{
		"none":                        {Rule: counter.ExpireNever},
		"1s":                          {Rule: counter.ExpireAfter, Ms: 1000},
		"1m30s":                       {Rule: counter.ExpireAfter, Ms: 90_000},
		"7d":                          {Rule: counter.ExpireAfter, Ms: 604_800_000},
		"87600h":                      {Rule: counter.ExpireAfter, Ms: 315_360_000_000},
		"2027-01-01T00:00:00Z":        {Rule: counter.ExpireAt, Ms: 1_798_761_600_000},
		"2027-01-01T01:00:00.5+01:00": {Rule: counter.ExpireAt, Ms: 1_798_761_600_500},
	} {
		got, err := counter.ParseExpiry(text)
		if err != nil || got != want {
			t.Errorf("%s: %+v, %v, want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "0s", "999ms", "-1s", "87601h", "24", "1w", "never", "tomorrow", "2027-01-01", "1969-12-31T23:59:59Z", "0000-01-01T00:00:00Z"} {
		if got, err := counter.ParseExpiry(text); err == nil {
			t.Errorf("%q is accepted as %+v", text, got)
		}
	}
}

func FuzzParseExpiry(f *testing.F) {
	f.Add("24h")
	f.Add("2027-01-01T00:00:00Z")
	f.Add("none")
	f.Fuzz(func(t *testing.T, text string) {
		expiry, err := counter.ParseExpiry(text)
		if err != nil {
			return
		}
		if again, err := counter.ParseExpiry(expiry.String()); err != nil || again != expiry {
			t.Fatalf("%q is %+v, whose text %q is %+v, %v", text, expiry, expiry, again, err)
		}
	})
}
