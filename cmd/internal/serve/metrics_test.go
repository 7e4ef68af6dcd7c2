package serve

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/system/certs"
	"tally/internal/testkit/manual"
	"tally/server"
)

// TestManualListsMetrics generates the manual's lists of metrics from their help texts. It uses the
// registry's descriptions instead of a scrape, which omits the metrics that have no series yet.
func TestManualListsMetrics(t *testing.T) {
	// A metric is listed under the second word of its name, unless that word is mapped here.
	sections := map[string]string{"ratelimit": "admission", "live": "watch", "build": "process", "identity": "process", "log": "process"}
	lists, items := make(map[string]string), describeMetrics(t, registryOfANode(t))
	for _, name := range slices.Sorted(maps.Keys(items)) {
		if words := strings.Split(name, "_"); words[0] == "tally" {
			lists[cmp.Or(sections[words[1]], words[1])] += manual.Item(items[name])
		}
	}
	for section, list := range lists {
		manual.Generated(t, "../../../docs/reference/metrics.md", section+" metrics", list)
	}
}

// registryOfANode returns the registry of a node with all the features that add metrics.
func registryOfANode(t *testing.T) *prometheus.Registry {
	dir, c := t.TempDir(), server.Default()
	if err := certs.Make(dir, []string{c.NodeID}, []string{"127.0.0.1"}); err != nil {
		t.Fatal(err)
	}
	c.DataDir, c.Logger, c.Metrics = filepath.Join(dir, "data"), hclog.NewNullLogger(), newRegistry(newLogWriter(io.Discard))
	c.HTTPAddr, c.PeerAddr, c.RedisAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	c.HTTPTLSCert, c.HTTPTLSKey = certs.CertFile(dir, c.NodeID), certs.KeyFile(dir, c.NodeID)
	c.PeerTLSCA, c.PeerTLSCert, c.PeerTLSKey = certs.CAFile(dir), c.HTTPTLSCert, c.HTTPTLSKey
	c.Fatal = func(err error) { t.Errorf("the node has failed: %v", err) }
	n, err := server.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := closeNode(n, endTimeout); err != nil {
			t.Error(err)
		}
	})
	return c.Metrics
}

var (
	// descriptionText matches Desc.String, the only way to read a Desc.
	descriptionText = regexp.MustCompile(`fqName: "(\w+)", help: "(.*)", unit: "\w*", constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)
	labelName       = regexp.MustCompile(`(\w+)(?:="[^"]*")?`)
	// codeInHelp matches the flags and identifiers in a help text.
	codeInHelp = regexp.MustCompile(`--[a-z-]+|\w+_\w+`)
)

// describeMetrics returns the name, the labels and the help of each metric as Markdown, by name.
func describeMetrics(t *testing.T, registry *prometheus.Registry) map[string]string {
	descriptions := make(chan *prometheus.Desc)
	go func() {
		registry.Describe(descriptions)
		close(descriptions)
	}()
	items := make(map[string]string)
	for description := range descriptions {
		match := descriptionText.FindStringSubmatch(description.String())
		if match == nil {
			t.Errorf("cannot parse %s", description)
			continue
		}
		name, help, labels := match[1], codeInHelp.ReplaceAllString(match[2], "`$0`"), strings.Trim(match[3]+","+match[4], ",")
		if labels != "" {
			labels = "{" + labelName.ReplaceAllString(labels, "$1") + "}"
		}
		items[name] = fmt.Sprintf("`%s%s`: %s", name, labels, help)
	}
	return items
}
