package identity_test

import (
	"strings"
	"testing"

	"tally/internal/access/identity"
)

// wantRules checks the error of a file, which has "; " between its rules. "" means no error.
func wantRules(t *testing.T, rules, reason string) {
	t.Helper()
	_, err := identity.ParseRules([]byte("- {" + strings.ReplaceAll(rules, "; ", "}\n- {") + "}"))
	if (err == nil) != (reason == "") || err != nil && !strings.HasPrefix(err.Error(), reason) {
		t.Errorf("%s: got %v, want %q", rules, err, reason)
	}
}

func TestOnlyAnExceptionMayDiffer(t *testing.T) {
	const (
		like    = `; groups: ["live:1*"], keys: [likes], may: [contribute], max: 1; who: anyone, groups: ["*"], may: [read]`
		differs = "line 2: this rule and the rule in line 1 cover the same counters, but differ in "
	)
	for earlier, reason := range map[string]string{
		`groups: ["*"], max: 5`:                                            differs + "max; an exception must come first",
		`groups: ["live:1*"], keys: [a, likes], max: 5`:                    differs + "max; give",
		`groups: ["live:1"], max: 5`:                                       differs + "max; give",
		`groups: ["live:1", hall], keys: [likes], max: 5`:                  differs + "max; give",
		`groups: ["live:1"], keys: [likes], max: 1, claimed: true`:         differs + "claimed; to keep the other groups open",
		`groups: ["live:1*"], keys: [likes], max: 5, who: [guests, users]`: differs + "max; give them callers (who)",
		`groups: ["live:1"], keys: [likes], max: 1, ttl: 5s, while: open`:  differs + "while, ttl;",
		`groups: ["live:1"], keys: [likes], max: 5, who: [guests, users]`:  "",
		`groups: ["live:1"], max: 1`:                                       "",
		`groups: ["live:*"], keys: [a], max: 5`:                            "",
		`groups: ["live:12*"], keys: [likes], max: 5`:                      "",
		`groups: ["live:*"], keys: [likes], max: 1, claimed: true`:         "",
		`groups: ["*"], max: 5, who: guests`:                               "",
	} {
		wantRules(t, "may: [contribute], "+earlier+like, reason)
	}
}

func TestRefusalRewritesBothRules(t *testing.T) {
	for _, c := range []struct{ rules, want string }{
		{`groups: ["room:*"], may: [read]; groups: ["room:private:*"], may: [watch], claimed: true`, `
    - {groups: ["room:*"], may: [read], claimed: true}
    - {groups: ["room:private:*"], may: [watch], claimed: true}`},
		{`groups: [g], keys: [likes], may: [read, contribute], max: 1, while: open; who: guests, groups: [g], keys: [likes], may: [read, contribute], max: 1`, `
    - {groups: ["g"], keys: ["likes"], may: [read, contribute], max: 1, while: "open"}
    - {groups: ["g"], keys: ["likes"], may: [read, contribute], max: 1, while: "open", who: [guests]}`},
		{`groups: ["live:*"], may: [set], max: 1, existing: true; groups: ["live:vip"], may: [set], max: 5`, `
    - {groups: ["live:vip"], may: [set], max: 5, existing: true}
    - {groups: ["live:*"], may: [set], max: 1, existing: true}`},
		{`groups: [g], keys: [viewers], may: [contribute], max: 1, ttl: 30s; groups: [g], may: [read, contribute], max: 1`, `
    - {groups: ["g"], may: [read]}
    - {groups: ["g"], keys: ["viewers"], may: [contribute], max: 1, ttl: 30s}
    - {groups: ["g"], keys: ["ANOTHER_KEY"], may: [contribute], max: 1}`},
		{`groups: [g], keys: [hearts], may: [read, contribute], additive: true, max: 20; groups: [g], keys: [hearts, draft], may: [delete]`, `
    - {groups: ["g"], keys: ["hearts"], may: [read, contribute], additive: true, max: 20}
    - {groups: ["g"], keys: ["draft"], may: [delete]}`},
		{`groups: [g], may: [set], max: 5; groups: [g], may: [set], max: 9`, `
    - {groups: ["g"], may: [set], max: 5}`},
	} {
		_, err := identity.ParseRules([]byte("- {" + strings.ReplaceAll(c.rules, "; ", "}\n- {") + "}"))
		if err == nil || !strings.HasSuffix(err.Error(), "replace both with:"+c.want) {
			t.Errorf("%s: got %v, want%s", c.rules, err, c.want)
		}
	}
}

func TestRulesThatDefeatOthers(t *testing.T) {
	const (
		poll = `groups: ["poll:*"], keys: [yes, no], may: [read, contribute], max: 1, exclusive: true`
		like = `groups: ["live:*"], keys: [likes], may: [read, contribute], max: 1, while: open`
	)
	for rules, reason := range map[string]string{
		`groups: ["poll:1"], keys: [yes], may: [contribute], max: 1; ` + poll:                                   "line 2: this rule and the rule in line 1 cover the same counters, but differ in exclusive",
		`groups: ["poll:1"], keys: [yes, no, maybe], may: [read, contribute], max: 1, exclusive: true; ` + poll: "line 2: this rule and the rule in line 1 cover the same counters, but differ in their exclusive keys",
		`groups: ["poll:1"], keys: [no, yes], may: [contribute], max: 3, exclusive: true; ` + poll:              "",

		like + `; groups: ["live:1"], may: [read, increase], max: 1`:                    "line 1: users could open or close a group, because the rule in line 2",
		like + `; groups: ["*"], keys: [open], may: [delete], who: guests`:              "line 1: users could open or close a group, because the rule in line 2",
		like + `; groups: ["hall"], keys: [open], may: [delete]`:                        "",
		poll + `; groups: ["*"], may: [set], max: 1, who: guests`:                       "line 2: the rule has no keys",
		`groups: [g], may: [read, increase, contribute], max: 1`:                        "line 1: the rule has no keys",
		`groups: [g], keys: [a], may: [read, increase, contribute], max: 1`:             "",
		`groups: [g], may: [read], claimed: true; groups: [g], may: [increase], max: 1`: "line 2: the rule lets callers write",
		`groups: [g], may: [read]; groups: [g], may: [increase], max: 1, claimed: true`: "",

		`groups: ["{sub}:*"], may: [read]`:                                           `line 1: with the pattern "{sub}:*"`,
		`groups: ["*:{sub}"], may: [read]`:                                           `line 1: with the pattern "*:{sub}"`,
		`groups: ["u{sub}"], may: [read]`:                                            `line 1: with the pattern "u{sub}"`,
		`groups: ["room:{sub}"], may: [delete]; groups: ["room:lobby"], may: [read]`: "line 1: with a suitable name",
		`groups: ["room:{sub}"], may: [delete]; groups: ["room:*"], may: [read]`:     "",
		`groups: ["dm:{sub}:*", "dm:*:{sub}", "dm:{sub}:notes:*"], may: [read]`:      "line 1: the patterns",
	} {
		wantRules(t, rules, reason)
	}
}

func TestRuleThatGrantsNothingIsRefused(t *testing.T) {
	const (
		public  = `who: anyone, groups: ["room:*"], may: [read, watch]`
		likes   = `who: [guests, users], groups: ["room:*"], keys: [likes], may: [contribute], max: 2`
		nothing = "the rule grants nothing and keeps nobody out, because line "
	)
	for rules, reason := range map[string]string{
		`groups: ["room:members:*"], may: [read, watch]; ` + public: "line 1: " + nothing + "2",
		public + `; groups: ["room:*:{sub}"], may: [read]`:          "line 2: " + nothing + "1",
		public + `; groups: ["room:*"], keys: [likes], may: [read]`: "line 2: " + nothing + "1",
		public + "; " + public: "line 2: " + nothing + "1",
		`groups: [a], may: [read]; groups: [b], may: [read]; groups: [a, b], may: [watch]; groups: [a, b], may: [read, watch]`: "line 4: " + nothing,
		`groups: ["room:vip"], keys: [likes], may: [contribute], max: 2; ` + likes + "; " + public:                             "line 1: " + nothing + "2",

		`groups: ["room:vip"], keys: [likes], may: [contribute], max: 5; ` + likes + "; " + public:                "",
		`groups: ["room:vip"], keys: [likes], may: [contribute], max: 1; ` + likes + "; " + public:                "",
		`groups: ["room:members:*"], may: [read, contributors]; ` + public:                                        "",
		`groups: ["room:1", hall], may: [read]; ` + public:                                                        "",
		`who: anyone, groups: ["room:lobby"], may: [read]; who: [guests, users], groups: ["room:*"], may: [read]`: "",
		`groups: ["room:lobby"], may: [read]; groups: ["room:*"], may: [read], claimed: true`:                     "",
	} {
		wantRules(t, rules, reason)
	}
}

func TestRuleWithATTLNamesOneKey(t *testing.T) {
	const refused = "line 1: ttl would make all contributions under the rule expire"
	for fields, reason := range map[string]string{
		"":                                     refused,
		", keys: [likes, viewers]":             refused,
		", keys: [viewers]":                    "",
		", keys: [red, blue], exclusive: true": "",
	} {
		wantRules(t, "groups: [g], may: [read, contribute], max: 1, ttl: 60s"+fields, reason)
	}
}

func TestAllProblemsAreListed(t *testing.T) {
	_, err := identity.ParseRules([]byte(`- {groups: [a], may: [read], kyes: [x], max: many}
- {groups: ["{sub}"], may: [increase]}
- {groups: [b], may: [delete], while: open}`))
	if err == nil {
		t.Fatal("the file is accepted")
	}
	for _, want := range []string{`line 1: the field "kyes"`, "line 1: max:", "line 2: the rule has no max", "line 2: with the pattern", "line 3: users could open"} {
		if !strings.Contains("\n"+err.Error(), "\n"+want) {
			t.Errorf("%q is missing in:\n%v", want, err)
		}
	}
}
