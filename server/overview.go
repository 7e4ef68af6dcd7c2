package server

import (
	"context"
	"slices"
	"time"

	dto "github.com/prometheus/client_model/go"

	"tally/counter"
	"tally/httpapi"
)

// An overview has the activeGroupsMax groups that have changed most within activityWindow.
const (
	activityWindow  = time.Minute
	activeGroupsMax = 10
)

// Overview returns the reply of GET /v1/cluster/overview. Every node has all events, so this one
// knows the active groups.
func (n *Node) Overview(ctx context.Context) counter.Overview {
	overview := n.cluster.Overview(ctx)
	overview.Activity = n.hub.Activity(n.cluster.Now(), activityWindow, activeGroupsMax)
	return overview
}

// report describes this node. It reads the metrics, so that nothing is counted twice.
func (n *Node) report() counter.NodeReport {
	report := counter.NodeReport{Version: n.config.Version, StateBytesMax: n.config.StateBytesMax, DiskReserveBytes: n.config.DiskReserveBytes}
	routes := httpapi.CounterRoutes()
	families, _ := n.config.Metrics.Gather() // after an error, it returns the metrics that work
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
