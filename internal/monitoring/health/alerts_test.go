package health_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/testkit/clustertest"
)

// scraper records the metrics of nodes once a minute, like Prometheus.
type scraper struct {
	t          *testing.T
	rules      string   // the path of alerts.yaml
	names      []string // of the metrics in it
	registries map[string]*prometheus.Registry
	scrapes    []map[string]float64 // by series
}

func newScraper(t *testing.T) *scraper {
	path, err := filepath.Abs("../../../deploy/prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	rules, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`(tally|process)_\w+`).FindAllString(string(rules), -1)
	return &scraper{t: t, rules: path, names: names, registries: map[string]*prometheus.Registry{}}
}

// newRegistry returns the registry for a new process of a node.
func (s *scraper) newRegistry(id string) *prometheus.Registry {
	s.registries[id] = prometheus.NewRegistry()
	started := prometheus.NewGauge(prometheus.GaugeOpts{Name: "process_start_time_seconds"}) // as in tally serve
	started.SetToCurrentTime()
	s.registries[id].MustRegister(started)
	return s.registries[id]
}

func (s *scraper) scrape(c *clustertest.Cluster) {
	values := map[string]float64{}
	s.scrapes = append(s.scrapes, values)
	for _, n := range c.Nodes() {
		target := fmt.Sprintf(`job="tally",instance=%q`, n.ID)
		if !n.Running() {
			values["up{"+target+"}"] = 0
			continue
		}
		values["up{"+target+"}"] = 1
		families, err := s.registries[n.ID].Gather()
		if err != nil {
			s.t.Error(err)
		}
		for _, family := range families {
			if !slices.Contains(s.names, family.GetName()) {
				continue
			}
			for _, m := range family.GetMetric() {
				labels := target
				for _, label := range m.GetLabel() {
					labels += fmt.Sprintf(",%s=%q", label.GetName(), label.GetValue())
				}
				values[family.GetName()+"{"+labels+"}"] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
}

// series returns the scrapes as the input of promtool.
func (s *scraper) series() (input []map[string]string) {
	seen := map[string]bool{}
	for _, scrape := range s.scrapes {
		for name := range scrape {
			if !seen[name] {
				seen[name] = true
				input = append(input, map[string]string{"series": name, "values": s.valuesOf(name)})
			}
		}
	}
	return input
}

func (s *scraper) valuesOf(series string) string {
	var values []string
	for _, scrape := range s.scrapes {
		if value, ok := scrape[series]; ok {
			values = append(values, fmt.Sprintf("%f", value))
		} else {
			values = append(values, "stale")
		}
	}
	return strings.Join(values, " ")
}

// wantAlerts gives the scrapes to the shipped rules, and compares all alerts that have ever fired.
// Each is its name, and the member or the instance that it blames, if any.
func (s *scraper) wantAlerts(t *testing.T, alerts []string) {
	const fired = `group by (alertname, node) (label_join(max_over_time(ALERTS{alertstate="firing"}[1h]), "node", "", "instance", "member"))`
	type object = map[string]any
	want := []object{}
	for _, alert := range alerts {
		name, node, _ := strings.Cut(alert, " ")
		labels := fmt.Sprintf("{alertname=%q}", name)
		if node != "" {
			labels = fmt.Sprintf("{alertname=%q,node=%q}", name, node)
		}
		want = append(want, object{"labels": labels, "value": 1})
	}
	test := object{"expr": fired, "eval_time": fmt.Sprintf("%dm", len(s.scrapes)-1), "exp_samples": want}
	text, err := json.Marshal(object{
		"rule_files": []string{s.rules},
		"tests":      []object{{"interval": "1m", "input_series": s.series(), "promql_expr_test": []object{test}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if output, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, output)
	}
}
