// Package deploy has files for running and watching Tally.
package deploy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"tally/internal/launch"
	"tally/internal/launch/readyz"
	"tally/internal/system/certs"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// timeout is long, so that a busy machine does not fail a test.
const timeout = 5 * time.Minute

func TestAlerts(t *testing.T) {
	promtool(t, "", "check", "config", "prometheus/prometheus.yaml")
	promtool(t, "", "test", "rules", "prometheus/alerts_test.yaml")
}

func TestAlertsHaveTests(t *testing.T) {
	tests := read(t, "prometheus/alerts_test.yaml")
	for _, rule := range alerts(t) {
		if !strings.Contains(tests, `alertname="`+rule.Alert+`"`) {
			t.Errorf("prometheus/alerts_test.yaml does not test %s", rule.Alert)
		}
	}
}

// TestMetrics checks the names of all metrics of a cluster, and that they include those in the alert
// rules and the dashboard.
func TestMetrics(t *testing.T) {
	pages := metricsOfACluster(t)
	for _, page := range pages {
		for file, queries := range map[string][]string{"the alert rules": alertQueries(t), "the dashboard": dashboardQueries(t)} {
			if len(queries) == 0 {
				t.Errorf("%s have no queries", file)
			}
			for _, query := range queries {
				for _, name := range metricsIn(query) {
					if !regexp.MustCompile(`(?m)^` + name + `[ {]`).MatchString(page) {
						t.Errorf("%s: no metric %s for %s", file, name, query)
					}
				}
			}
		}
	}
	for _, page := range pages {
		promtool(t, page, "check", "metrics")
	}
}

// metricsIn returns the names of metrics in a query: words with an underscore that are neither a
// function nor a variable of Grafana. Prometheus itself makes "up".
func metricsIn(query string) (names []string) {
	for _, word := range regexp.MustCompile(`\$?\b\w+_\w+\b\(?`).FindAllString(query, -1) {
		if !strings.HasPrefix(word, "$") && !strings.HasSuffix(word, "(") {
			names = append(names, word)
		}
	}
	return names
}

type alert struct{ Alert, Expr string }

func alerts(t *testing.T) (all []alert) {
	var file struct{ Groups []struct{ Rules []alert } }
	if err := yaml.Unmarshal([]byte(read(t, "prometheus/alerts.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	for _, group := range file.Groups {
		all = append(all, group.Rules...)
	}
	return all
}

func alertQueries(t *testing.T) (queries []string) {
	for _, rule := range alerts(t) {
		queries = append(queries, rule.Expr)
	}
	return queries
}

func dashboardQueries(t *testing.T) (queries []string) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(read(t, "grafana/tally.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	return queries
}

// metricsOfACluster returns the replies to GET /metrics of two nodes with TLS.
func metricsOfACluster(t *testing.T) (pages []string) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	dir := t.TempDir()
	nodes, err := launch.Nodes(dir, 2, 0, need.Tally(t), "serve")
	if err != nil {
		t.Fatal(err)
	}
	if err := certs.Make(dir, []string{"n1", "n2"}, []string{"127.0.0.1"}); err != nil {
		t.Fatal(err)
	}
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM([]byte(read(t, certs.CAFile(dir))))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority}}}
	defer client.CloseIdleConnections()
	for _, n := range nodes {
		certificate, key := certs.CertFile(dir, n.ID), certs.KeyFile(dir, n.ID)
		n.Command = append(n.Command, "--history", "1h", "--redis-addr", "127.0.0.1:0", "--http-tls-cert", certificate, "--http-tls-key", key,
			"--peer-tls-ca", certs.CAFile(dir), "--peer-tls-cert", certificate, "--peer-tls-key", key)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := n.Kill(); err != nil {
				t.Error(err)
			}
		})
	}
	for _, n := range nodes {
		if err := readyz.Wait(ctx, client, "https://"+n.HTTPAddr, readyz.Reads, timeout); err != nil {
			t.Fatal(err)
		}
		page := ""
		await.True(t, n.ID+" to know the other node", func() bool {
			page = get(ctx, t, client, "https://"+n.HTTPAddr+"/metrics")
			return strings.Contains(page, "\ntally_cluster_member_round_trip_seconds{")
		})
		pages = append(pages, page)
	}
	return pages
}

func get(ctx context.Context, t *testing.T, client *http.Client, url string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v\n%s", url, response.Status, err, body)
	}
	return string(body)
}

// promtool runs Prometheus' tool. The rest of the test is skipped if it is missing.
func promtool(t *testing.T, input string, arguments ...string) {
	t.Helper()
	need.Program(t, "promtool")
	command := exec.CommandContext(t.Context(), "promtool", arguments...)
	command.Stdin = strings.NewReader(input)
	if output, err := command.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(arguments, " "), err, output)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
