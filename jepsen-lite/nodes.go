//go:build linux

package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"tally/jepsen-lite/internal/finding"
	"tally/jepsen-lite/internal/proc"
)

// startFailure explains why the cluster did not start. A node that refuses its flags or finds its
// port in use has broken no guarantee.
func startFailure(cluster *proc.Cluster, err error) error {
	if exits := cluster.UnexpectedExits(); len(exits) > 0 {
		return fmt.Errorf("start the cluster: %v: %s", exits[0], exits[0].Output)
	}
	return fmt.Errorf("start the cluster: %w", err)
}

// unexpectedExits lists the nodes that exited although no fault was meant to end them.
func unexpectedExits(cluster *proc.Cluster, began time.Time) (found []string) {
	for _, exit := range cluster.UnexpectedExits() {
		found = append(found, finding.At(exit.At.Sub(began), fmt.Sprintf("a node ended without a reason: %v: %s", exit, exit.Output)))
	}
	return found
}

// panics lists the panics and data races in the nodes' logs. They are bugs under any fault.
func panics(cluster *proc.Cluster) (found []string) {
	for _, m := range cluster.Machines() {
		log, _ := os.ReadFile(m.LogPath()) // a node that was never started has none
		for line := range strings.Lines(string(log)) {
			if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") || strings.Contains(line, "DATA RACE") {
				found = append(found, fmt.Sprintf("in the log of %s: %s", m.Name, strings.TrimSpace(line)))
			}
		}
	}
	return found
}
