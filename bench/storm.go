package main

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"text/tabwriter"
	"time"

	"tally/internal/launch"
)

const (
	stormCallers  = 3000
	stormFilesMax = 1024
	// stormTimeout limits a turn, apart from --time.
	stormTimeout = 2 * time.Minute
)

//go:embed stormcallers.mjs
var stormScript string

// stormReport is the last line of a service. See stormcallers.go.
type stormReport struct {
	Done      int64 `json:"done"`
	Failed    int64 `json:"failed"`
	SlowestMs int64 `json:"slowestMs"`
	Files     int   `json:"files"` // the most that were open at once
}

// storm kills and freezes the leader of a service with thousands of calls in progress.
func (b *bench) storm(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	services := map[string][]string{"Go": {self, stormCallersCommand}}
	if installed("node", "nodejs") {
		services["Node.js"] = []string{"node", "--input-type=module", "--eval", stormScript, strconv.Itoa(stormCallers)}
	}
	s, err := b.tally(ctx, "tally", b.program)
	if err != nil {
		return err
	}

	fmt.Printf("\n%d callers with at most %d open files; sums and maxima of %d turns\n", stormCallers, stormFilesMax, b.rounds)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "client\tleader\tcalls\tfailed\tslowest\topen files")
	faults := map[string]syscall.Signal{"killed": syscall.SIGKILL, "frozen": syscall.SIGSTOP}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		for _, fault := range []string{"killed", "frozen"} {
			var all stormReport
			for round := range b.rounds {
				one, err := b.stormTurn(ctx, s, services[name], fmt.Sprint(name, fault, round), faults[fault])
				if err != nil {
					return fmt.Errorf("%s with a %s leader: %w", name, fault, err)
				}
				all = stormReport{all.Done + one.Done, all.Failed + one.Failed, max(all.SlowestMs, one.SlowestMs), max(all.Files, one.Files)}
			}
			_, _ = fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%.1f s\t%d\n", name, fault, all.Done+all.Failed, all.Failed, float64(all.SlowestMs)/1000, all.Files)
		}
	}
	return table.Flush()
}

// stormTurn runs a service that counts in a new group. It restarts the leader afterwards.
func (b *bench) stormTurn(ctx context.Context, s *system, service []string, group string, fault syscall.Signal) (report stormReport, err error) {
	ctx, cancel := context.WithTimeout(ctx, stormTimeout+b.duration)
	defer cancel()
	first, err := s.leader(ctx)
	if err != nil {
		return report, err
	}
	leader := s.nodes[first]
	command := slices.Concat(service, []string{group})
	for _, n := range slices.Concat(s.nodes[first:], s.nodes[:first]) {
		command = append(command, n.URL())
	}
	if report, err = b.runService(ctx, command, leader, fault); err != nil {
		return report, err
	}
	if err := errors.Join(leader.Kill(), leader.Start()); err != nil {
		return report, err
	}
	if err := leader.AwaitReady(ctx); err != nil {
		return report, err
	}
	return report, s.checkCounted(ctx, group, report)
}

// runService runs a command with the limit of open files, and signals the leader meanwhile.
func (b *bench) runService(ctx context.Context, command []string, leader *launch.Node, fault syscall.Signal) (report stormReport, err error) {
	limit := fmt.Sprintf(`ulimit -n %d && exec "$@"`, stormFilesMax)
	service := exec.CommandContext(ctx, "sh", append([]string{"-c", limit, "sh"}, command...)...)
	service.Stderr = os.Stderr
	input, inErr := service.StdinPipe()
	output, outErr := service.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return report, err
	}
	if err := service.Start(); err != nil {
		return report, err
	}
	lines := bufio.NewReader(output)
	if _, err = lines.ReadString('\n'); err == nil {
		err = leader.Process.Signal(fault)
		time.Sleep(b.duration)
	}
	err = errors.Join(err, input.Close())
	err = errors.Join(err, json.NewDecoder(lines).Decode(&report))
	return report, errors.Join(err, service.Wait())
}

// checkCounted returns an error if a retry has counted twice, or a change is lost.
func (s *system) checkCounted(ctx context.Context, group string, report stormReport) error {
	c, err := s.client()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	counted, err := c.Counter(group, "n").Get(ctx)
	if err == nil && (counted < report.Done || counted > report.Done+report.Failed) {
		return fmt.Errorf("%d calls were done and %d failed, but the counter is %d", report.Done, report.Failed, counted)
	}
	return err
}
