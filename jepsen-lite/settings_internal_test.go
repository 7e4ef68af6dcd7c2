//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/nemesis"
	"tally/jepsen-lite/internal/schedule"
)

func TestSettings(t *testing.T) {
	for _, test := range []struct {
		args string
		want string // part of the error; "" means no error
	}{
		{"", ""},
		{"--time 5m --seed 7 --nodes 5 --full-rate 30s", ""},
		{"--nemesis kill-one,loss --workload register", ""},
		{"--nemesis none", ""},
		{"--nemesis kill-everything", "there is no"},
		{"--workload kill-one", "there is no"},
		{"--shipped go,js --via nginx --nemesis volumes-roll-back,kill-one", ""},
		{"--nemesis volumes-roll-back", "there is no"},
		{"--shipped go --nemesis surge", "there is no"},
		{"--audience --nemesis skip-watchers", ""},
		{"--nemesis skip-watchers", "there is no"},
		{"--audience --workload counter", "needs the workload watch"},
		{"--audience --shipped go", "without --shipped"},
		{"--shipped python", "there is no"},
		{"--via nginx", "needs --shipped"},
		{"--shipped go --via all --nodes 5", "three nodes"},
		{"--nodes 10", "1 to 9"},
		{"--round-trip 70ms --exec true", ""},
		{"--round-trip -1ms", "negative"},
		{"--time 0s", "--time"},
		{"--time 10s --full-rate 11s", "--full-rate"},
		{"--scenario partition-leader:5s,kill-follower --exec true", ""},
		{"--scenario kill-one:5", "FAULT:DURATION"},
		{"--scenario kill-one:0s", "FAULT:DURATION"},
		{"--scenario=", "FAULT:DURATION"},
		{"--scenario all", "there is no"},
		{"--scenario hand-over:5s", "omit its duration"},
		{"--scenario kill-one --nemesis loss", "cannot be combined"},
		{"--exec true --workload counter", "cannot be combined"},
		{"--exec true --nemesis restore-backup", "there is no"},
		{"--exec=", "needs a command"},
		{"--exec true --exec-timeout 0s", "greater than 0"},
		{"--exec-timeout 1s", "needs --exec"},
		{"--lose-responses 20s", "needs --exec"},
		{"--exec true --lose-responses 20s", ""},
		{"--exec true --lose-responses 1m", "less than --time"},
		{"now", "unexpected argument"},
	} {
		_, err := parseSettings(strings.Fields(test.args))
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q: %v, want %q", test.args, err, test.want)
		}
	}
}

func TestCommandGetsSlowDisksOnlyByName(t *testing.T) {
	for args, want := range map[string]bool{
		"":                          true,
		"--exec true":               false,
		"--exec true --nemesis all": false,
		"--exec true --nemesis slow-disk,stall-disks":        true,
		"--exec true --scenario slow-disk:5s,stall-disks:3s": true,
	} {
		s, err := parseSettings(strings.Fields(args))
		if err != nil || slices.Contains(s.Nemeses, "slow-disk") != want || slices.Contains(s.Nemeses, "stall-disks") != want {
			t.Errorf("%q has the faults %v: %v", args, s.Nemeses, err)
		}
	}
}

// TestExitCodes: violations and troubles of the run decide, even if the history is valid.
func TestExitCodes(t *testing.T) {
	for _, test := range []struct {
		name   string
		record record
		code   int
	}{
		{"interrupted", record{Interrupted: true}, exitUnknown},
		{"a trouble", record{Interrupted: true, Troubles: []string{"a fault without proof"}}, exitUnknown},
		{"a violation", record{Interrupted: true, Violations: []string{"a node ended"}}, exitInvalid},
	} {
		r := test.record
		verdict, err := judge(&r, settings{Time: time.Minute}, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		if code := conclude(&r, verdict); code != test.code {
			t.Errorf("%s: exit code %d, want %d", test.name, code, test.code)
		}
	}
	if code := conclude(&record{}, checker.Verdict{Outcome: checker.Valid}); code != exitValid {
		t.Errorf("a valid run: exit code %d, want %d", code, exitValid)
	}
}

func TestNeverProved(t *testing.T) {
	kinds := []nemesis.Kind{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}
	faults := []nemesis.Fault{
		{Kind: "a", Proof: "it bit"},
		{Kind: "b", Proof: "it bit", Trouble: "not healed"},
		{Kind: "c", Proof: "it bit", CutShort: true},
	}
	if got, want := neverProved(kinds, faults), []string{"b", "c", "d"}; !slices.Equal(got, want) {
		t.Errorf("never proved: %v, want %v", got, want)
	}
}

func TestBlame(t *testing.T) {
	for want, outcomes := range map[string][2]checker.Outcome{
		"": {checker.Unknown, checker.Valid},
		" (your command failed; no check of the cluster did)":    {checker.Invalid, checker.Valid},
		" (your command failed, and so did the cluster: hashes)": {checker.Invalid, checker.Invalid},
		" (the cluster failed: hashes)":                          {checker.Valid, checker.Invalid},
	} {
		verdict := checker.Verdict{Outcome: checker.Valid}
		verdict.Add(checker.Result{Name: "command", Outcome: outcomes[0]})
		verdict.Add(checker.Result{Name: "hashes", Outcome: outcomes[1]})
		if got := blame(verdict); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestClientTimeout(t *testing.T) {
	for long, want := range map[time.Duration]time.Duration{time.Second: 7 * time.Second, 11 * time.Second: 12 * time.Second} {
		if got := clientTimeout(schedule.Schedule{Long: long}); got != want {
			t.Errorf("with faults of %v, clients wait %v, want %v", long, got, want)
		}
	}
}
