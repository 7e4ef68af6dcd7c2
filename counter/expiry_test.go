package counter_test

import (
	"strings"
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

func TestExpiryTakesTimesOfLibraries(t *testing.T) {
	for _, text := range []string{
		"2099-01-02T00:00+08:00", "2099-01-02T00:00+08:00[Asia/Shanghai]", "2099-01-01T16:00Z[UTC]", // Java
		"2099-01-02 00:00:00 +0800", "2099-01-01 16:00:00 UTC", // Ruby
		"2099-01-02 00:00:00+08:00",                                                   // Python
		"2099-01-02T00:00:00+0800",                                                    // PHP
		"2099-01-02 00:00:00 +0800 CST m=+60.000000001",                               // Go
		"Fri Jan 02 2099 00:00:00 GMT+0800 (中国标准时间)", "Thu, 01 Jan 2099 16:00:00 GMT", // JavaScript
	} {
		if got, err := counter.ParseExpiry(text); err != nil || got.String() != "2099-01-01T16:00:00.000Z" {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"2099-01-02T00:00:00", "2099-01-02", "2099-01-02T00:00[Asia/Shanghai]", "Fri Jan 02 00:00:00 CST 2099"} {
		if got, err := counter.ParseExpiry(text); err == nil || !strings.Contains(err.Detail, "needs a time zone") {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	if got, err := counter.ParseExpiry("2099-01-02T00:00Z" + strings.Repeat(" ", 200)); err == nil {
		t.Errorf("a long text is accepted as %v", got)
	}
}

func FuzzParseExpiry(f *testing.F) {
	f.Add("24h")
	f.Add("2027-01-01T00:00:00Z")
	f.Add("2027-01-01 08:00:00 +0800")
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
