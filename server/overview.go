package server

import (
	"context"
	"slices"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/monitoring/health"
	"tally/internal/monitoring/inspect"
	"tally/internal/monitoring/traffic"
)

const (
	// activityWindow is the time in which an overview counts the changes of groups.
	activityWindow = time.Minute
	// An overview has activeCallersMax callers. Each node reports more, because a caller that spreads
	// its calls can be less busy on each node than others.
	activeCallersMax   = 20
	reportedCallersMax = 100
)

// Overview returns the reply of GET /v1/cluster/overview.
func (n *Node) Overview(ctx context.Context) counter.Overview {
	return inspector{n}.Overview(ctx, "", inspect.ActiveGroups)
}

// inspector implements inspect.Node.
type inspector struct{ node *Node }

// Overview asks the members for their status and their reports. Every node has all events, so this
// one knows the active groups.
func (i inspector) Overview(ctx context.Context, prefix string, limit int) counter.Overview {
	n := i.node
	var cluster counter.Cluster
	var asked sync.WaitGroup
	asked.Go(func() { cluster, _ = n.cluster.Cluster(ctx) }) // it never fails
	overview := n.cluster.Overview(ctx)
	asked.Wait()
	overview.Findings = health.Judge(health.Facts{Cluster: cluster, Reports: overview.Nodes}, health.DefaultLimits())
	overview.Activity = n.hub.Activity(prefix, n.cluster.Now(), activityWindow, limit)
	overview.Callers = traffic.Merge(overview.Callers, activeCallersMax)
	return overview
}

// Usage measures the state of this node.
func (i inspector) Usage(ctx context.Context, q inspect.UsageQuery) (inspect.UsagePage, error) {
	return i.node.cluster.Usage(ctx, q)
}

func (n *Node) busiestCallers() []counter.ActiveCaller { return n.traffic.Busiest(reportedCallersMax) }

// report describes this node. It reads the metrics, so that nothing is counted twice.
func (n *Node) report() counter.NodeReport {
	report := counter.NodeReport{Version: n.config.Version, StateBytesMax: n.config.StateBytesMax, DiskReserveBytes: n.config.DiskReserveBytes}
	report.Settings = n.shared.report()
	report.Symptoms.OverloadRate = n.overload.rate()
	report.Symptoms.MemoryFull = n.overload.memoryFull.Load()
	routes := httpapi.CounterRoutes()
	families, _ := n.config.Metrics.Gather() // after an error, it returns the metrics that work
	addCertificate(&report.Symptoms, families)
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if route := labelOf(m, "route"); route != "" && !slices.Contains(routes, route) {
				continue
			}
			switch family.GetName() {
			case "tally_fsm_groups":
				report.Groups = uint64(m.GetGauge().GetValue())
			case "tally_fsm_bytes":
				report.StateBytes = uint64(m.GetGauge().GetValue())
			case "tally_storage_free_bytes":
				report.DiskFreeBytes = uint64(m.GetGauge().GetValue())
			case "tally_http_sockets_open", "tally_http_watches_open":
				if labelOf(m, "form") != "socket" { // a socket counts once for all of its subscriptions
					report.Viewers += uint64(m.GetGauge().GetValue())
				}
			case "tally_cluster_commit_seconds":
				addHistogram(&report.CommitTimes, m.GetHistogram())
			case "tally_http_request_seconds":
				addHistogram(&report.RequestTimes, m.GetHistogram())
			case "tally_http_requests_total":
				count := uint64(m.GetCounter().GetValue())
				report.Requests += count
				if status := labelOf(m, "status"); status >= "500" {
					report.Failed += count
				} else if status >= "400" {
					report.Refused += count
				}
			default:
				addSymptom(&report.Symptoms, family.GetName(), m)
			}
		}
	}
	return report
}

func labelOf(m *dto.Metric, name string) string {
	for _, label := range m.GetLabel() {
		if label.GetName() == name {
			return label.GetValue()
		}
	}
	return ""
}

// addHistogram adds h to a sum of histograms with the same buckets.
func addHistogram(sum *counter.Histogram, h *dto.Histogram) {
	buckets := h.GetBucket()
	if sum.Counts == nil {
		sum.Seconds, sum.Counts = make([]float64, len(buckets)), make([]uint64, len(buckets)+1)
	}
	for i, bucket := range buckets {
		sum.Seconds[i] = bucket.GetUpperBound()
		sum.Counts[i] += bucket.GetCumulativeCount()
	}
	sum.Counts[len(buckets)] += h.GetSampleCount()
}
