// The test adds this file to cmd/tally of each source tree. The program then lists its commands,
// flags and metrics instead of running. Its argument is a directory with the certificates of n1.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"regexp"
	"strings"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/cmd/internal/serve"
	"tally/server"
)

func init() {
	listCommand("tally", newCommand(&program{Stdout: os.Stdout, Stderr: os.Stderr}))
	listMetrics(os.Args[1])
	os.Exit(0)
}

// listCommand includes what the help hides. An alias counts as a command, so a command can be
// renamed if its old name stays as an alias.
func listCommand(path string, c *cobra.Command) {
	fmt.Println("command", path)
	listFlag := func(f *pflag.Flag) {
		value := ""
		if f.NoOptDefVal == "" {
			value = " VALUE"
		}
		fmt.Printf("flag %s --%s%s\n", path, f.Name, value)
		fmt.Printf("flag %s --%s%s of type %s\n", path, f.Name, value, f.Value.Type())
		fmt.Printf("flag %s --%s%s with the default %q\n", path, f.Name, value, f.DefValue)
		if f.Shorthand != "" {
			fmt.Printf("flag %s -%s%s, short for --%s\n", path, f.Shorthand, value, f.Name)
		}
	}
	c.LocalFlags().VisitAll(listFlag)
	c.InheritedFlags().VisitAll(listFlag)
	for _, sub := range c.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			listCommand(path+" "+name, sub)
		}
	}
}

// listMetrics asks the registry of a node, because /metrics omits a metric with labels until its
// first event.
func listMetrics(dir string) {
	registry := startAndStop(dir)

	// Which metrics the Raft library has reported depends on timing. These show how they are named.
	label := []gometrics.Label{{Name: "peerID", Value: "n1"}}
	gometrics.IncrCounterWithLabels([]string{"library", "someRPCCounter"}, 1, label)
	gometrics.SetGaugeWithLabels([]string{"library", "someGauge"}, 1, label)
	gometrics.AddSampleWithLabels([]string{"library", "someSample"}, 1, label)

	descriptions := make(chan *prometheus.Desc)
	go func() {
		registry.Describe(descriptions)
		close(descriptions)
	}()
	// A Desc reveals its name and labels only as text.
	parts := regexp.MustCompile(`^Desc\{fqName: "(\w+)".* constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)
	values := regexp.MustCompile(`="(\\.|[^"\\])*"`)
	for d := range descriptions {
		match := parts.FindStringSubmatch(d.String())
		if match == nil {
			log.Fatalf("cannot parse %v", d)
		}
		if strings.HasPrefix(match[1], "raft_") {
			continue
		}
		fmt.Println("metric", match[1])
		for label := range strings.SplitSeq(values.ReplaceAllString(match[2], "")+","+match[3], ",") {
			if label != "" {
				fmt.Println("metric", match[1], "label", label)
			}
		}
	}
}

// startAndStop runs tally serve with all optional parts that have metrics, and returns its registry.
func startAndStop(dir string) (registry *prometheus.Registry) {
	node := serve.Program{Stdout: os.Stderr, Stderr: os.Stderr, Exit: os.Exit, Configure: func(c *server.Config, _ []string) error {
		registry = c.Metrics
		return nil
	}}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	cert, key := dir+"/n1.crt", dir+"/n1.key"
	if code := node.Run(ended, []string{
		"--node-id", "n1", "--data-dir", dir + "/data", "--shutdown-timeout", "2m",
		"--http-addr", "127.0.0.1:0", "--peer-addr", "127.0.0.1:0", "--redis-addr", "127.0.0.1:0",
		"--http-tls-cert", cert, "--http-tls-key", key,
		"--peer-tls-cert", cert, "--peer-tls-key", key, "--peer-tls-ca", dir + "/ca.crt",
	}); code != 0 {
		os.Exit(code)
	}
	return registry
}
