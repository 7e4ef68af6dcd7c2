package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
	"tally/internal/monitoring/health"
)

// The exit codes of monitoring plugins, as Nagios defined them.
const (
	checkOK       = 0
	checkWarning  = 1
	checkCritical = 2
	checkUnknown  = 3
)

const checkName = "check"

func isCheck(c *cobra.Command) bool { return c != nil && c.Name() == checkName }

// checkFailed prints the result of a check that ended with an error, and returns its
// exit code: critical if no node answers, otherwise unknown.
func (p *program) checkFailed(err error, e explanation) int {
	if code := exitError(0); errors.As(err, &code) {
		return int(code)
	}
	word, code := "UNKNOWN", checkUnknown
	if e.code == exitUnreachable {
		word, code = "CRITICAL", checkCritical
	}
	line, _, _ := strings.Cut(e.text, "\n")
	fmt.Fprintf(p.Stdout, "TALLY %s - %s\n", word, line)
	return code
}

type checkFlags struct {
	limits    health.Limits
	strict    bool
	probe     string
	warnProbe time.Duration
}

func (p *program) checkCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   checkName,
		Short: "Check the cluster for a monitoring system",
		Long: `Check the cluster and print one line with performance data, for Nagios, Icinga, Checkmk, Zabbix or
a shell script.

The line contains the findings of "tally status", each with its next step. List all nodes in --endpoints, so
that the check also notices a node that refuses the token or has a wrong certificate.

Exit codes:
  0  OK        nothing fails; the line may have a notice, such as that memory or a disk is nearly full
  1  WARNING   the cluster works, but a member does not answer or lags behind, requests are refused,
               idempotency keys are forgotten early, a peer certificate has expired, log time is ahead of
               the clocks, the continuous backup fails, or the nodes' rules, revoked tokens, quotas or ban
               prefixes differ; with --strict also for a notice, except notices about slow disks, late
               watchers, elections, timeouts and settings that are being changed
  2  CRITICAL  no node answers, there is no leader, too few voters answer for a quorum, --state-bytes-max
               is reached, a disk is full, data is corrupt or differs between nodes, the nodes belong to two
               clusters, a restored node has found the old cluster running, a restore has replaced a node's
               cluster, log time is 10 minutes or more ahead of the clocks, or the probe failed
  3  UNKNOWN   the check was not possible: wrong arguments, or no permission

Log time is the cluster's own clock, which decides when data expires.

--probe also makes a change and reads it back: it increases the counter "probe" of the given group.`,
		Example: `  tally check
  tally check --strict --probe monitoring --warn-probe 500ms
  tally check --endpoints 10.0.0.1:8101 --warn-lag 1000 --critical-lag 100000`,
		Args: arguments(0, 0, "[flags]"),
	}
	var flags checkFlags
	defaults := health.DefaultLimits()
	c.Flags().Uint64Var(&flags.limits.WarnLag, "warn-lag", defaults.WarnLag, "warn if a member lags by more than this many log `entries`")
	c.Flags().Uint64Var(&flags.limits.CriticalLag, "critical-lag", defaults.CriticalLag, "report critical if a member lags by more than this many log `entries`")
	c.Flags().BoolVar(&flags.strict, "strict", false, "treat most notices, such as a nearly full disk, as warnings, to be alerted before anything fails")
	c.Flags().StringVar(&flags.probe, "probe", "", "also write and read back a counter in this `group`")
	c.Flags().DurationVar(&flags.warnProbe, "warn-probe", time.Second, "warn if the probe takes longer than this")
	c.Flags().DurationVar(&flags.limits.ArchiveOverdue, "warn-archive-lag", defaults.ArchiveOverdue, "warn if an upload to the archive of the continuous backup is overdue for longer than this")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if c.Flags().Changed("probe") && flags.probe == "" { // perhaps an unset shell variable
			return usagef("--probe is empty; name a group, or leave the flag out")
		}
		cluster, findings, err := p.examine(c.Context(), flags.limits)
		if err != nil {
			return err
		}
		result := flags.result(cluster, findings)
		if flags.probe != "" {
			flags.runProbe(c, p, &result)
		}
		fmt.Fprintln(p.Stdout, result.line())
		if result.code != checkOK {
			return exitError(result.code)
		}
		return nil
	}
	return c
}

// checkResult collects problems. Its code is that of the worst one.
type checkResult struct {
	code        int
	problems    []string
	summary     string
	performance []string
}

func (r *checkResult) add(code int, format string, arguments ...any) {
	r.code = max(r.code, code)
	r.problems = append(r.problems, fmt.Sprintf(format, arguments...))
}

func (r *checkResult) line() string {
	word := map[int]string{checkOK: "OK", checkWarning: "WARNING", checkCritical: "CRITICAL"}[r.code]
	// "|" separates the text from the performance data, so the text must not contain it.
	text := strings.NewReplacer("\n", " ", "|", "/").Replace(strings.Join(append(r.problems, r.summary), "; "))
	return fmt.Sprintf("TALLY %s - %s | %s", word, text, strings.Join(r.performance, " "))
}

func (f *checkFlags) result(cluster counter.Cluster, findings []counter.Finding) checkResult {
	r, limits := checkResult{summary: health.Summary(cluster, findings)}, f.limits
	codes := map[counter.Severity]int{counter.SeverityWarning: checkWarning, counter.SeverityCritical: checkCritical}
	if f.strict { // not the default, because scripts wait for OK before they continue
		codes[counter.SeverityNotice] = checkWarning
	}
	for _, finding := range findings {
		code := codes[finding.Severity]
		if health.IsAdvice(finding) {
			code = checkOK
		}
		r.add(code, "%s; next: %s", finding.Text, finding.Next)
	}
	figures := health.Count(cluster)
	r.performance = []string{
		fmt.Sprintf("voters=%d;;;0;%d", figures.Answering, figures.Voters),
		fmt.Sprintf("lag=%d;%d;%d;0", figures.Lag, limits.WarnLag, limits.CriticalLag),
		fmt.Sprintf("term=%d", cluster.Term),
		fmt.Sprintf("committed=%dc", figures.Committed),
	}
	if a := cluster.Archive; a != nil {
		r.performance = append(r.performance, fmt.Sprintf("archive_lag=%.3fs;%g;;0", a.LagSeconds, limits.ArchiveLagSeconds(a)))
	}
	return r
}

// probeKey is the counter that a probe increases.
const probeKey = "probe"

func (f *checkFlags) runProbe(c *cobra.Command, p *program, r *checkResult) {
	begin := time.Now()
	err := p.with(func(calls *client.Client) error {
		result, err := calls.Increase(c.Context(), f.probe, map[string]int64{probeKey: 1})
		if err != nil {
			return err
		}
		written := result.Outcomes[0].Counters[0].Value
		read, err := calls.Get(c.Context(), f.probe, probeKey)
		if err != nil {
			return err
		}
		// Other probes may have increased it in between.
		if len(read.Counters) == 0 || read.Counters[0].Value < written {
			return fmt.Errorf("%s/%s was increased to %d and then read as %v", f.probe, probeKey, written, read.Counters)
		}
		return nil
	})
	took := time.Since(begin)
	switch {
	case err != nil:
		r.add(checkCritical, "the probe failed: %s", explain(err, false).text)
	case took > f.warnProbe:
		r.add(checkWarning, "the probe took %v", took.Round(time.Millisecond))
	}
	r.performance = append(r.performance, fmt.Sprintf("probe=%.6fs;%g;;0", took.Seconds(), f.warnProbe.Seconds()))
}
