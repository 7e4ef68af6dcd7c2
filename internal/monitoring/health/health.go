// Package health judges a cluster. It is the only source of the findings that "tally check",
// "tally status" and the console show. It does no I/O, and reads no clock.
//
//	each node         counter.NodeReport, with its Symptoms
//	any node          GET /v1/cluster, and the reports in GET /v1/cluster/overview
//	Judge             Facts -> findings
//	the console       shows the findings that the node has put into the overview
//	check and status  call Judge themselves: they have limits of their own, see all
//	                  --endpoints, and also work with nodes that do not judge
//
// The alerts in deploy/prometheus have the same limits, except for slow and stalled disks, which a
// histogram shows less exactly. TestIncidents compares them.
package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"tally/counter"
)

// Facts is what is known about a cluster.
type Facts struct {
	Cluster  counter.Cluster               // as one node sees it
	Reports  map[string]counter.NodeReport // by node ID; any of them can be missing
	Views    []View                        // of the endpoints that have answered a client
	Asked    int                           // the number of endpoints that the client has asked
	Refusals []Refusal                     // by some of these endpoints
	// ReportsError says why all reports are missing, although the node should have them.
	ReportsError string
}

// View is the cluster as the node at an endpoint sees it.
type View struct {
	Endpoint string
	Cluster  counter.Cluster
}

// Limits are the thresholds that "tally check" has flags for.
type Limits struct {
	WarnLag, CriticalLag uint64        // log entries that a member is behind
	ArchiveOverdue       time.Duration // in addition to the interval of the archive
}

// DefaultLimits returns the limits of "tally status" and of the console.
func DefaultLimits() Limits {
	return Limits{WarnLag: 10_000, CriticalLag: 1_000_000, ArchiveOverdue: 5 * time.Minute}
}

// Judge returns the problems of a cluster, the most severe first. The result is never nil. A
// problem that only follows from another one is left out.
func Judge(facts Facts, limits Limits) []counter.Finding {
	j := judge{Facts: facts, limits: limits, figures: Count(facts.Cluster), findings: []counter.Finding{}}
	j.clusters()
	j.members()
	j.network()
	j.credentials()
	j.settings()
	j.data()
	j.logTime()
	j.state()
	j.quotas()
	j.disks()
	j.stalls()
	j.slowSyncs()
	j.load()
	j.archive()
	if facts.ReportsError != "" {
		j.notice("no_overview", "memory, disks and load could not be checked: "+facts.ReportsError, "run the command again, and check that GET /v1/cluster/overview reaches the node")
	}
	slices.SortStableFunc(j.findings, func(a, b counter.Finding) int { return cmp.Compare(rank(a), rank(b)) })
	return j.findings
}

// IsAdvice reports whether a finding changes no exit code, even of "tally check --strict". Scripts that
// wait for OK must keep working with such a cluster.
func IsAdvice(f counter.Finding) bool {
	return slices.Contains([]string{watchersLate, repeatedElections, timeoutsTooShort, diskSlow, settingsChanging}, f.Code)
}

func rank(f counter.Finding) int {
	return slices.Index([]counter.Severity{counter.SeverityCritical, counter.SeverityWarning, counter.SeverityNotice}, f.Severity)
}

// judge collects the findings of one call of Judge.
type judge struct {
	Facts
	limits   Limits
	figures  Figures
	findings []counter.Finding
}

func (j *judge) notice(code, text, next string) {
	j.findings = append(j.findings, counter.Finding{Code: code, Severity: counter.SeverityNotice, Text: text, Next: next})
}

func (j *judge) warning(code, text, next string) {
	j.findings = append(j.findings, counter.Finding{Code: code, Severity: counter.SeverityWarning, Text: text, Next: next})
}

func (j *judge) critical(code, text, next string) {
	j.findings = append(j.findings, counter.Finding{Code: code, Severity: counter.SeverityCritical, Text: text, Next: next})
}

// Figures sum up the members of a cluster.
type Figures struct {
	Voters    int
	Answering int    // voters
	Committed uint64 // the highest commit index that a member reports
	Lag       uint64 // entries that the slowest member that answers is behind
}

// Count returns the figures of a cluster.
func Count(cluster counter.Cluster) (f Figures) {
	for _, m := range cluster.Members {
		f.Committed = max(f.Committed, m.CommitIndex)
	}
	for _, m := range cluster.Members {
		if m.Voter {
			f.Voters++
		}
		if m.Voter && m.Reachable {
			f.Answering++
		}
		if m.Reachable {
			f.Lag = max(f.Lag, f.Behind(m))
		}
	}
	return f
}

// Behind returns how many committed entries the member has not applied.
func (f Figures) Behind(m counter.Member) uint64 {
	return f.Committed - min(f.Committed, m.AppliedIndex)
}

func (f Figures) quorum() int { return f.Voters/2 + 1 }

// Summary says in one sentence who leads, and how many voters answer. It promises no spare voter if
// the findings show that one which answers may be of no use.
func Summary(cluster counter.Cluster, findings []counter.Finding) string {
	if IsStopped(cluster) {
		return fmt.Sprintf("cluster %.8s of %s is stopped", cluster.ClusterID, cluster.Node)
	}
	text, f := "no leader", Count(cluster)
	if cluster.Leader != nil {
		text = fmt.Sprintf("%s leads in term %d", cluster.Leader.ID, cluster.Term)
	}
	text += fmt.Sprintf("; %d of %d voters answer", f.Answering, f.Voters)
	switch spare := f.Answering - f.quorum(); {
	case spare < 0:
		return text + fmt.Sprintf(", but writes need a quorum of %d", f.quorum())
	case spare == 0:
		return text + ", so the next failure of a voter would stop the cluster"
	case slices.ContainsFunc(findings, func(f counter.Finding) bool { return f.Code == linkBroken || f.Code == diskStalled }):
		return text
	default:
		return text + fmt.Sprintf(", so the cluster can survive the failure of %d", spare)
	}
}
