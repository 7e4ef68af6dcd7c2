package health_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/monitoring/health"
)

// healthy returns three voters, of which n1 leads and answers.
func healthy() health.Facts {
	facts := health.Facts{Cluster: counter.Cluster{ClusterID: "c", Node: "n1", Leader: &counter.Leader{ID: "n1"}}, Reports: map[string]counter.NodeReport{}}
	for _, id := range []string{"n1", "n2", "n3"} {
		facts.Cluster.Members = append(facts.Cluster.Members, counter.Member{
			ID: id, URL: "http://" + id, PeerAddr: id + ":9101", Voter: true, Reachable: true,
			CommitIndex: 2e6, AppliedIndex: 2e6, StateHash: &counter.StateHash{Index: 1000, Hash: "same"},
		})
		facts.Reports[id] = counter.NodeReport{StateBytes: 800, StateBytesMax: 1000, DiskFreeBytes: 400, DiskReserveBytes: 100}
	}
	return facts
}

func wantCodes(t *testing.T, findings []counter.Finding, want ...string) {
	t.Helper()
	var codes []string
	for _, f := range findings {
		codes = append(codes, f.Code)
	}
	if !slices.Equal(codes, want) {
		t.Errorf("the findings are %+v, want %v", findings, want)
	}
}

func TestJudge(t *testing.T) {
	type change = func(*health.Facts)
	report := func(id string, edit func(*counter.NodeReport)) change {
		return func(f *health.Facts) {
			r := f.Reports[id]
			edit(&r)
			f.Reports[id] = r
		}
	}
	state := func(id string, bytes uint64) change {
		return report(id, func(r *counter.NodeReport) { r.StateBytes = bytes })
	}
	symptoms := func(id string, s counter.Symptoms) change {
		return report(id, func(r *counter.NodeReport) { r.Symptoms = s })
	}
	archive := func(a counter.Archive) change { return func(f *health.Facts) { f.Cluster.Archive = &a } }
	silent := func(i int) change { return func(f *health.Facts) { f.Cluster.Members[i].Reachable = false } }
	behind := func(entries uint64) change {
		return func(f *health.Facts) { f.Cluster.Members[2].AppliedIndex -= entries }
	}
	answers := func(node, cluster string) change {
		return func(f *health.Facts) {
			f.Views = append(f.Views, health.View{Endpoint: node, Cluster: counter.Cluster{Node: node, ClusterID: cluster}})
		}
	}
	revoked := func(id, digest string, ageSeconds float64) change {
		return report(id, func(r *counter.NodeReport) {
			r.Settings = map[string]counter.SharedSetting{"revoked-tokens-file": {Digest: digest, AgeSeconds: ageSeconds}}
		})
	}
	noLeader := func(f *health.Facts) { f.Cluster.Leader = nil }
	stopped := func(reason counter.Reason) change {
		return func(f *health.Facts) { f.Cluster.Reason, f.Cluster.NotReady = reason, "why; what to do" }
	}
	overdue := archive(counter.Archive{IntervalSeconds: 3600, LagSeconds: 3901})

	manual, err := os.ReadFile("../../../docs/operating/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	// A critical finding has "!" after its code, and a notice "?".
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"at every limit":        {[]change{behind(10_000), symptoms("n1", counter.Symptoms{OverloadRate: 1})}, ""},
		"refuses for lag":       {[]change{symptoms("n3", counter.Symptoms{OverloadRate: 9, Lagging: true})}, "member_behind"},
		"lags without harm":     {[]change{symptoms("n3", counter.Symptoms{Lagging: true})}, ""},
		"elections":             {[]change{symptoms("n1", counter.Symptoms{StepDowns: 3})}, "repeated_elections?"},
		"without reports":       {[]change{func(f *health.Facts) { f.Reports = nil }}, ""},
		"without limits":        {[]change{report("n1", func(r *counter.NodeReport) { *r = counter.NodeReport{StateBytes: 1} })}, ""},
		"reports fail":          {[]change{func(f *health.Facts) { f.ReportsError = "timeout" }}, "no_overview?"},
		"an election":           {[]change{noLeader, symptoms("n2", counter.Symptoms{NotReady: "an election"})}, "no_leader!"},
		"a member is down":      {[]change{silent(2), behind(2e6)}, "member_unreachable"},
		"a member is cut off":   {[]change{silent(2), answers("n3", "c")}, "member_cut_off"},
		"this node is cut off":  {[]change{noLeader, silent(1), silent(2), overdue}, "no_quorum!"},
		"all are cut off":       {[]change{noLeader, silent(1), silent(2), answers("n2", "c"), answers("n3", "c")}, "no_quorum!"},
		"this node was removed": {[]change{noLeader, silent(0), silent(1), silent(2), func(f *health.Facts) { f.Cluster.Node = "n4" }}, "not_a_member!"},
		"refused":               {[]change{stopped(counter.ReasonOldCluster), answers("n1", "c"), answers("n2", "d")}, "restore_refused!"},
		"replaced":              {[]change{stopped(counter.ReasonReplaced), silent(2)}, "cluster_replaced!"},
		"a replaced endpoint": {[]change{answers("n1", "c"), answers("n2", "d"), func(f *health.Facts) {
			f.Views[1].Cluster.Reason, f.Views[1].Cluster.NotReady = counter.ReasonReplaced, "why; what to do"
		}}, "cluster_replaced!"},
		"another cluster":       {[]change{symptoms("n2", counter.Symptoms{OtherCluster: "x"}), symptoms("n3", counter.Symptoms{OtherCluster: "y"})}, "different_clusters!"},
		"an outdated address":   {[]change{symptoms("n2", counter.Symptoms{UnknownAddresses: "x"})}, "unknown_address?"},
		"two clusters":          {[]change{silent(2), answers("n1", "c"), answers("n2", ""), answers("n3", "d")}, "different_clusters! member_unreachable"},
		"behind":                {[]change{behind(10_001), symptoms("n3", counter.Symptoms{NotReady: "catching up"})}, "member_behind"},
		"far behind":            {[]change{behind(1_000_001)}, "member_behind!"},
		"not ready":             {[]change{symptoms("n3", counter.Symptoms{NotReady: "copying"})}, "member_not_ready"},
		"peers differ":          {[]change{symptoms("n2", counter.Symptoms{PeersMismatch: "x"}), symptoms("n3", counter.Symptoms{PeersMismatch: "y"})}, "peers_differ?"},
		"two voters":            {[]change{func(f *health.Facts) { f.Cluster.Members[2].Voter = false }}, "two_voters?"},
		"restarts":              {[]change{symptoms("n2", counter.Symptoms{Restarts: 3})}, "member_restarts?"},
		"a refusal":             {[]change{func(f *health.Facts) { f.Refusals = []health.Refusal{{Endpoint: "n2", Reason: "a"}} }}, "endpoint_refuses"},
		"a renewal is due":      {[]change{symptoms("n2", counter.Symptoms{Certificate: "CA", CertificateSeconds: 1})}, "certificate_expires?"},
		"a renewal is too late": {[]change{symptoms("n2", counter.Symptoms{Certificate: "peer", CertificateSeconds: -1})}, "certificate_expired"},
		"a proxy may accept it": {[]change{symptoms("n2", counter.Symptoms{Certificate: "HTTP", CertificateSeconds: -1})}, "certificate_expired?"},
		"critical comes first": {[]change{func(f *health.Facts) {
			f.Cluster.Members[0].ReloadFailed, f.Cluster.Members[2].StateHash.Hash = true, "other"
		}}, "data_differs! reload_failed"},
		"a rolling change":           {[]change{revoked("n1", "new", 900), revoked("n2", "new", 899), revoked("n3", "old", 9000)}, "settings_changing?"},
		"a forgotten node":           {[]change{revoked("n1", "new", 900), revoked("n2", "new", 900), revoked("n3", "old", 9000)}, "settings_differ"},
		"a node without settings":    {[]change{revoked("n1", "new", 900), revoked("n2", "new", 900)}, ""},
		"a notice comes last":        {[]change{state("n1", 899), archive(counter.Archive{Error: "a"})}, "archive_failing state_nearly_full?"},
		"state nearly full":          {[]change{state("n1", 801)}, "state_nearly_full?"},
		"state full for users":       {[]change{state("n1", 999)}, "state_nearly_full"},
		"state full":                 {[]change{state("n1", 1000)}, "state_full!"},
		"only a follower's state":    {[]change{state("n2", 1000)}, "state_nearly_full?"},
		"disk nearly full":           {[]change{report("n2", func(r *counter.NodeReport) { r.DiskFreeBytes-- })}, "disk_nearly_full?"},
		"disk full":                  {[]change{report("n1", func(r *counter.NodeReport) { r.DiskFreeBytes, r.Symptoms.DiskRefusal = 0, "full" })}, "disk_full!"},
		"corrupt":                    {[]change{symptoms("n2", counter.Symptoms{Corrupt: true, CorruptionTime: time.Unix(1, 0)})}, "disk_corrupt!"},
		"repaired":                   {[]change{symptoms("n2", counter.Symptoms{CorruptionTime: time.Unix(1, 0)})}, "disk_repaired?"},
		"load":                       {[]change{symptoms("n2", counter.Symptoms{OverloadRate: 1.1, KeyAgeSeconds: 28})}, "overloaded keys_forgotten"},
		"archive within interval":    {[]change{archive(counter.Archive{IntervalSeconds: 3600, LagSeconds: 3900})}, ""},
		"archive overdue":            {[]change{overdue}, "archive_behind"},
		"archive fails in every way": {[]change{archive(counter.Archive{Error: "a", MaintenanceError: "b", Loss: "c"})}, "archive_failing archive_maintenance archive_loss"},
	} {
		facts := healthy()
		for _, change := range c.changes {
			change(&facts)
		}
		var got []string
		for _, f := range health.Judge(facts, health.DefaultLimits()) {
			got = append(got, f.Code+map[counter.Severity]string{counter.SeverityCritical: "!", counter.SeverityNotice: "?"}[f.Severity])
			if f.Text == "" || f.Next == "" || !strings.Contains(string(manual), "`"+f.Code+"`") {
				t.Errorf("%s: %+v lacks a text, a next step, or its place in the manual", name, f)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The finding names all members with a hash at the index, not only those that agree with each other.
func TestDifferentDataNamesAllSides(t *testing.T) {
	facts := healthy()
	facts.Cluster.Members[0].StateHash.Hash = "odd"
	facts.Cluster.Members = append(facts.Cluster.Members, counter.Member{ID: "n4", Reachable: true, AppliedIndex: 2e6, StateHash: &counter.StateHash{Index: 6, Hash: "b"}})
	if got := health.Judge(facts, health.DefaultLimits()); len(got) != 1 || !strings.HasSuffix(got[0].Text, ": n1, n2, n3") {
		t.Errorf("%+v", got)
	}
}

func TestTextsFitTheFacts(t *testing.T) {
	facts := healthy()
	facts.Cluster.Members[2].Reachable = false
	facts.Reports["n2"] = counter.NodeReport{StateBytes: 1030, StateBytesMax: 1000}
	for asked, next := range map[int]string{1: "tally status --endpoints http://n1,http://n2,http://n3", 3: "whether it hangs"} {
		facts.Asked = asked
		got := health.Judge(facts, health.DefaultLimits())
		if len(got) != 2 || !strings.Contains(got[0].Next, next) || strings.Contains(got[1].Text, "nearly") {
			t.Errorf("with %d endpoints: %+v", asked, got)
		}
	}
}

func TestSkippedWatchersAreOnlyANotice(t *testing.T) {
	facts := healthy()
	facts.Reports["n1"] = counter.NodeReport{Symptoms: counter.Symptoms{WatchersSkipped: true}}
	got := health.Judge(facts, health.DefaultLimits())
	if len(got) != 1 || got[0].Severity != counter.SeverityNotice || !strings.Contains(got[0].Next, "live queries") {
		t.Errorf("%+v", got)
	}
}

func TestOverloadNamesALackOfMemory(t *testing.T) {
	facts := healthy()
	facts.Reports["n1"] = counter.NodeReport{Symptoms: counter.Symptoms{OverloadRate: 500, MemoryFull: true}}
	if got := health.Judge(facts, health.DefaultLimits()); len(got) != 1 || !strings.Contains(got[0].Text, "no memory") {
		t.Errorf("%+v", got)
	}
}
