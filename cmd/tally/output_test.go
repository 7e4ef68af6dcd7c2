package main

import (
	"bytes"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/monitoring/health"
)

// TestOutputFormsAgree with values that do not fit a float64, and with keys that JSON,
// YAML 1.2 or YAML 1.1 would interpret if they were not quoted.
func TestOutputFormsAgree(t *testing.T) {
	reading := counter.Reading{Group: "<g>", Revision: 9223372036854775807, Counters: []counter.Counter{
		{Key: `"&"`, Value: 0}, {Key: "1", Value: -9223372036854775808}, {Key: "12:30", Value: 2}, {Key: "true", Value: 9223372036854775807}, {Key: "yes", Value: 1},
	}}
	for form, want := range map[string]string{
		formJSON: `{
  "group": "<g>",
  "revision": 9223372036854775807,
  "modRevision": 0,
  "counters": {
    "\"&\"": 0,
    "1": -9223372036854775808,
    "12:30": 2,
    "true": 9223372036854775807,
    "yes": 1
  }
}
`,
		formYAML: `group: <g>
revision: 9223372036854775807
modRevision: 0
counters:
  '"&"': 0
  "1": -9223372036854775808
  "12:30": 2
  "true": 9223372036854775807
  "yes": 1
`,
		formPlain: "\"&\"\t0\n1\t-9223372036854775808\n12:30\t2\ntrue\t9223372036854775807\nyes\t1\n",
		formTable: "KEY    VALUE\n\"&\"    0\n1      -9223372036854775808\n12:30  2\ntrue   9223372036854775807\nyes    1\n",
	} {
		var out bytes.Buffer
		p := &program{Stdout: &out, settings: settings{Output: form}}
		if err := p.print(readDocument(reading, false)); err != nil {
			t.Errorf("%s: %v", form, err)
		}
		if out.String() != want {
			t.Errorf("%s:\n%s\nwant:\n%s", form, out.String(), want)
		}
	}
}

// TestCheckJudges checks which problems are warnings and which are critical.
func TestCheckJudges(t *testing.T) {
	member := func(id string, change func(*counter.Member)) counter.Member {
		m := counter.Member{ID: id, Voter: true, Reachable: true, CommitIndex: 100, AppliedIndex: 100, StateHash: &counter.StateHash{Index: 100, Hash: "a"}}
		if change != nil {
			change(&m)
		}
		return m
	}
	gone := func(m *counter.Member) { m.Reachable, m.StateHash = false, nil }
	leader := &counter.Leader{ID: "n1"}
	for name, c := range map[string]struct {
		cluster counter.Cluster
		want    int
	}{
		"all well":            {counter.Cluster{Leader: leader, Members: []counter.Member{member("n1", nil), member("n2", nil), member("n3", nil)}}, checkOK},
		"one gone":            {counter.Cluster{Leader: leader, Members: []counter.Member{member("n1", nil), member("n2", nil), member("n3", gone)}}, checkWarning},
		"two gone":            {counter.Cluster{Leader: leader, Members: []counter.Member{member("n1", nil), member("n2", gone), member("n3", gone)}}, checkCritical},
		"no leader":           {counter.Cluster{Members: []counter.Member{member("n1", nil), member("n2", nil), member("n3", nil)}}, checkCritical},
		"a non-voter is gone": {counter.Cluster{Leader: leader, Members: []counter.Member{member("n1", nil), member("n2", func(m *counter.Member) { gone(m); m.Voter = false })}}, checkWarning},
		"behind":              {counter.Cluster{Leader: leader, Members: []counter.Member{member("n1", nil), member("n2", func(m *counter.Member) { m.AppliedIndex = 80; m.StateHash = nil })}}, checkWarning},
		"a failed reload":     {counter.Cluster{Leader: leader, Members: []counter.Member{member("n1", func(m *counter.Member) { m.ReloadFailed = true })}}, checkWarning},
		"far behind":          {counter.Cluster{Leader: leader, Members: []counter.Member{member("n1", nil), member("n2", func(m *counter.Member) { m.AppliedIndex = 1; m.StateHash = nil })}}, checkCritical},
		"states differ":       {counter.Cluster{Leader: leader, Members: []counter.Member{member("n1", nil), member("n2", func(m *counter.Member) { m.StateHash.Hash = "b" })}}, checkCritical},
	} {
		flags := checkFlags{limits: health.Limits{WarnLag: 10, CriticalLag: 50}}
		c.cluster.Node = "n1"
		if v := flags.result(c.cluster, health.Judge(health.Facts{Cluster: c.cluster}, flags.limits)); v.code != c.want {
			t.Errorf("%s: %d, want %d: %s", name, v.code, c.want, v.line())
		}
	}
}

func TestAssignments(t *testing.T) {
	got, err := parseAssignments([]string{"a", "b=2", "c=d=-3", "e==4"}, true)
	want := map[string]int64{"a": 1, "b": 2, "c=d": -3, "e=": 4}
	if err != nil || len(got) != len(want) {
		t.Fatalf("got %v, %v", got, err)
	}
	for key, value := range want {
		if got[key] != value {
			t.Errorf("%s is %d, want %d", key, got[key], value)
		}
	}
	for _, bad := range []string{"a=", "a=x", "a=1.0", "a=01", "a=+1", "a=9223372036854775808"} {
		if _, err := parseAssignments([]string{bad}, true); err == nil {
			t.Errorf("%s was accepted", bad)
		}
	}
}

// TestYAMLHasEveryKey: any user can create these keys, and YAML allows them only as escapes.
func TestYAMLHasEveryKey(t *testing.T) {
	var out bytes.Buffer
	if err := writeYAML(&out, "a\uFFFE\uFFFF"); err != nil || out.String() != `"a\uFFFE\uFFFF"`+"\n" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}

// The library reads in blocks, and misreads a block that begins with a byte order mark.
func TestYAMLWithByteOrderMarks(t *testing.T) {
	var out bytes.Buffer
	if err := writeYAML(&out, []string{strings.Repeat("\uFEFF", 1000)}); err != nil {
		t.Error(err)
	}
}

// TestYAMLQuotesPossibleNumbers: Go cannot parse these names as numbers or times, but other
// languages can, or fail when they try.
func TestYAMLQuotesPossibleNumbers(t *testing.T) {
	for _, name := range []string{"0x52908400098527886e0f7030069857d2e4169ee7", "2001-13-45", "-1.0e+999", "="} {
		var out bytes.Buffer
		if err := writeYAML(&out, name); err != nil || out.String() != `"`+name+`"`+"\n" {
			t.Errorf("got %q, %v", out.String(), err)
		}
	}
}
