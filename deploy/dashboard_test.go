package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// dashboardTest is for promtool. n1 leads, n2 is cut off, and n3 is dead.
const dashboardTest = `
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="tally", instance="n1"}', values: 1 }
      - { series: 'up{job="tally", instance="n2"}', values: 1 }
      - { series: 'up{job="tally", instance="n3"}', values: 0 }
      - { series: 'tally_cluster_ready{job="tally", instance="n1"}', values: 1 }
      - { series: 'tally_cluster_ready{job="tally", instance="n2"}', values: 0 }
      - { series: 'tally_cluster_leader{job="tally", instance="n1"}', values: 1 }
      - { series: 'tally_cluster_leader{job="tally", instance="n2"}', values: 0 }
      - { series: 'tally_archive_enabled{job="tally", instance="n1"}', values: 1 }
      - { series: 'tally_archive_enabled{job="tally", instance="n2"}', values: 1 }
      - { series: 'tally_archive_lag_seconds{job="tally", instance="n1"}', values: 7 }
      - { series: 'tally_archive_lag_seconds{job="tally", instance="n2"}', values: 900 }
    promql_expr_test:
      - expr: %q
        exp_samples:
          - { labels: '{job="tally", instance="n1"}', value: 2 }
          - { labels: '{job="tally", instance="n2"}', value: 0 }
          - { labels: '{job="tally", instance="n3"}', value: -1 }
      - expr: %q
        exp_samples: [{ labels: '{}', value: 7 }]
`

func TestDashboardShowsDeadNodesAndTheArchive(t *testing.T) {
	queries := dashboardQueries(t)
	queryOf := func(metric string) string {
		i := slices.IndexFunc(queries, func(query string) bool { return strings.Contains(query, metric) })
		if i < 0 {
			t.Fatalf("no panel shows %s", metric)
		}
		return strings.ReplaceAll(queries[i], "$job", "tally")
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	text := fmt.Appendf(nil, dashboardTest, queryOf("tally_cluster_leader"), queryOf("tally_archive_lag_seconds"))
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "", "test", "rules", file)
}
