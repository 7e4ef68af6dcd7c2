package quota_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tally/internal/state/quota"
)

func TestValidate(t *testing.T) {
	for pattern, want := range map[string]string{"": "empty", " a:": "spaces", "a:*:*:": "only one *", "a:*": "add the separator"} {
		if err := quota.Validate(map[string]uint64{pattern: quota.BytesMin}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", pattern, err, want)
		}
	}
	for bytes, valid := range map[uint64]bool{0: true, quota.BytesMin - 1: false, quota.BytesMin: true, 1<<64 - 1: true} {
		if err := quota.Validate(map[string]uint64{"a:*:": bytes}); (err == nil) != valid {
			t.Errorf("%d bytes: %v", bytes, err)
		}
	}
}

func TestSlips(t *testing.T) {
	for entry, want := range map[string]string{
		"t:big:=1MiB - t:*:": "looks like several quotas",
		"t:big:=1MiB t:*:":   "looks like several quotas",
		"t:big:=2048,t:*:":   "looks like several quotas",
		"t:acme":             `write "t:acme:"`,
		"t:acme/":            `write "t:acme:"`,
		"t:acme::":           `write "t:acme:"`,
		"app/acme/logs":      `write "app/acme/logs/"`,
		"t:acme:":            "",
		"t:acme:logs:":       "",
		"t:acme:logs":        "",
		"t:trial-*:":         "",
		"t:":                 "",
		"app/acme/":          "",
		"logs/":              "",
		"year=2027/":         "",
	} {
		slips := quota.NewRules(map[string]uint64{"t:*:": 1024, "app/*/logs/": 1024, entry: 1024}).Slips()
		if want == "" && len(slips) > 0 || want != "" && (len(slips) != 1 || !strings.Contains(slips[0], want)) {
			t.Errorf("%q: got %q, want %q", entry, slips, want)
		}
	}
}

func TestReload(t *testing.T) {
	type setting = map[string]uint64
	before := setting{"t:*:": 1024, "t:big:": 4096, "t:free:": 0, "logs/": 2048}
	for name, c := range map[string]struct {
		given, inForce setting // inForce is nil if it equals given
		needRestart    []string
	}{
		"new sizes":        {given: setting{"t:*:": 2048, "t:big:": 0, "t:free:": 1024, "logs/": 1024}},
		"other exceptions": {given: setting{"t:*:": 1024, "t:a:": 8192, "t:trial-*:": 2048, "logs/": 2048}},
		"a new prefix": {
			setting{"t:*:": 2048, "t:big:": 4096, "t:free:": 0, "logs/": 2048, "t:a:logs:": 1024},
			setting{"t:*:": 2048, "t:big:": 4096, "t:free:": 0, "logs/": 2048}, []string{"t:a:logs:"},
		},
		"a pattern is gone":    {setting{"t:big:": 8192, "logs/": 2048}, setting{"t:*:": 1024, "t:big:": 8192, "t:free:": 0, "logs/": 2048}, []string{"t:*:", "t:free:"}},
		"a prefix is covered":  {setting{"t:*:": 1024, "t:big:": 4096, "t:free:": 0, "*/": 1024}, before, []string{"*/", "logs/"}},
		"a mistyped exception": {setting{"t:*:": 1024, "t:big:=4096 - t:free:": 0, "logs/": 2048}, before, []string{"t:big:", "t:big:=4096 - t:free:", "t:free:"}},
	} {
		if c.inForce == nil {
			c.inForce = c.given
		}
		reloaded, restarted := newLeader(before), newLeader(c.inForce)
		prefixes := []string{"t:a:", "t:big:", "t:free:", "t:trial-1:", "logs/"}
		for _, l := range []*leader{reloaded, restarted} {
			for _, prefix := range prefixes {
				l.load(t, 15, func(i int) operations { return operations{increase(fmt.Sprint(prefix, i), "n")} })
			}
		}
		rules, needRestart := reloaded.totals().Rules().Reload(c.given)
		reloaded.SetQuotas(rules)
		if !rules.Equal(quota.NewRules(c.inForce)) || !slices.Equal(needRestart, c.needRestart) {
			t.Errorf("%s: %q are in force, and %q need a restart", name, rules.Entries(), needRestart)
		}
		describe := func(l *leader) (text string) {
			for _, prefix := range prefixes {
				text += fmt.Sprintln(l.totals().Of(prefix), l.write(increase(prefix+"new", "n")))
			}
			return text + fmt.Sprint(l.totals().Fullest(), len(l.totals().NearlyFull()))
		}
		if got, want := describe(reloaded), describe(restarted); got != want {
			t.Errorf("%s: after a reload:\n%s\nafter a restart:\n%s", name, got, want)
		}
	}
}
