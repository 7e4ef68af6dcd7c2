package status

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func failedChecks(a Assessment) string {
	var names []string
	for _, check := range a.Checks {
		if !check.OK {
			names = append(names, check.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestAssess(t *testing.T) {
	for name, test := range map[string]struct {
		facts     Facts
		condition Condition
		failed    string
		flags     string // those of serving, slow and sick that hold
	}{
		"no problem":                 {Facts{}, Well, "", "serving"},
		"slow, but needed":           {Facts{SlowDisk: true}, Slow, "", "serving slow"},
		"slow and avoidable":         {Facts{SlowDisk: true, Avoidable: true}, Slow, "disk_speed", "serving slow sick"},
		"a slow disk is tolerated":   {Facts{Avoidable: true}, Well, "", "serving"},
		"an election":                {Facts{NoLeader: true}, Unready, "leader", "serving"},
		"slow in an election":        {Facts{NoLeader: true, SlowDisk: true}, Unready, "leader", "serving slow"},
		"wrong settings":             {Facts{Misplaced: true}, Unready, "member", ""},
		"slow with wrong settings":   {Facts{Misplaced: true, SlowDisk: true, Avoidable: true}, Unready, "member disk_speed", "slow sick"},
		"copying the history":        {Facts{CopiesHistory: true}, Unready, "history", ""},
		"just started":               {Facts{NoLeader: true, Behind: true, Misplaced: true}, CatchingUp, "leader caught_up member", ""},
		"slow and behind":            {Facts{Behind: true, SlowDisk: true, Avoidable: true}, CatchingUp, "caught_up", ""},
		"cut off":                    {Facts{CutOff: true, NoLeader: true, Behind: true}, CutOff, "leader caught_up", "sick"},
		"cut off, and still probing": {Facts{CutOff: true, NoLeader: true}, CutOff, "leader", "sick"},
		"back since the last round":  {Facts{CutOff: true}, Well, "", "serving"},
		"stopping":                   {Facts{Stopping: true, SlowDisk: true, Avoidable: true}, Stopping, "shutdown", ""},
		"stopping while cut off":     {Facts{Stopping: true, CutOff: true, Behind: true}, Stopping, "caught_up shutdown", ""},
		"hung":                       {Facts{Hung: true, NoLeader: true}, Hung, "disk_hang leader", "sick"},
		"hung while stopping":        {Facts{Hung: true, Stopping: true}, Hung, "disk_hang shutdown", "sick"},
	} {
		a := Assess(test.facts)
		flags := strings.Fields(test.flags)
		if a.Condition != test.condition || failedChecks(a) != test.failed ||
			a.Serving != slices.Contains(flags, "serving") || a.Slow != slices.Contains(flags, "slow") || a.Sick != slices.Contains(flags, "sick") {
			t.Errorf("%s: got %+v; want %s, the failed checks %q, and %q", name, a, test.condition, test.failed, test.flags)
		}
	}
}

func TestConditionAgreesWithReadinessForAllFacts(t *testing.T) {
	count := reflect.TypeFor[Facts]().NumField()
	for bits := range 1 << count {
		var f Facts
		for i := range count {
			reflect.ValueOf(&f).Elem().Field(i).SetBool(bits>>i&1 == 1)
		}
		a := Assess(f)
		failed := failedChecks(a)
		for rule, holds := range map[string]bool{
			"the metric has the condition":               slices.Contains(Conditions, a.Condition),
			"ready means that no check fails":            a.Ready == (failed == ""),
			"a node that serves fails only disk_speed":   a.CanServe == (failed == "" || failed == CheckDiskSpeed),
			"well implies ready":                         a.Condition != Well || a.Ready,
			"exactly the well and the slow nodes serve":  a.CanServe == (a.Condition == Well || a.Condition == Slow),
			"only an election excuses an unready member": !a.Serving || a.CanServe || strings.TrimSuffix(failed, " "+CheckDiskSpeed) == CheckLeader,
			"MayBeSick misses no sick node":              !a.Sick || f.MayBeSick(),
		} {
			if !holds {
				t.Errorf("%+v gives %+v, against the rule: %s", f, a, rule)
			}
		}
	}
}
