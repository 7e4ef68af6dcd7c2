package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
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
	warnLag, criticalLag uint64
	probe                string
	warnProbe            time.Duration
	warnArchiveLag       time.Duration
}

func (p *program) checkCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   checkName,
		Short: "Check the cluster for a monitoring system",
		Long: `Check the cluster and print one line with performance data, for Nagios, Icinga, Checkmk, Zabbix or
a shell script.

Exit codes:
  0  OK        there is a leader, all members answer, and their data agrees
  1  WARNING   a member does not answer, is behind or has failed to reload a file, but everything works
               or the archive is behind, fails, or has lost something in the last 24 hours
  2  CRITICAL  no node answers, no leader, too few voters, data that differs, two clusters, or a failed probe
  3  UNKNOWN   the check was not possible: wrong arguments, or no permission

--probe also makes a change and reads it back: it increases the counter "probe" of the given group.`,
		Example: `  tally check
  tally check --probe monitoring --warn-probe 500ms
  tally check --endpoints 10.0.0.1:8101 --warn-lag 1000 --critical-lag 100000`,
		Args: arguments(0, 0, "[flags]"),
	}
	var flags checkFlags
	c.Flags().Uint64Var(&flags.warnLag, "warn-lag", 10_000, "warn if a member is more `entries` behind")
	c.Flags().Uint64Var(&flags.criticalLag, "critical-lag", 1_000_000, "critical if a member is more `entries` behind")
	c.Flags().StringVar(&flags.probe, "probe", "", "also change and read a counter of this `group`")
	c.Flags().DurationVar(&flags.warnProbe, "warn-probe", time.Second, "warn if the probe takes longer")
	c.Flags().DurationVar(&flags.warnArchiveLag, "warn-archive-lag", 5*time.Minute, "warn if an upload to the archive is overdue for longer")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if c.Flags().Changed("probe") && flags.probe == "" { // perhaps an unset shell variable
			return usagef("--probe is empty; name a group, or leave the flag out")
		}
		cluster, err := p.askCluster(c.Context())
		if err != nil {
			return err
		}
		result := flags.judge(assess(cluster))
		result.judgeArchive(cluster.Archive, flags.warnArchiveLag)
		if err := p.checkOneCluster(c.Context()); err != nil {
			result.add(checkCritical, "%v", err)
		}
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

func (f *checkFlags) judge(h health) checkResult {
	r := checkResult{summary: h.summary()}
	if h.leader == "" {
		r.add(checkCritical, "there is no leader")
	}
	if h.reachable < h.majority() {
		r.add(checkCritical, "too few voters answer")
	}
	if len(h.diverged) > 0 {
		r.add(checkCritical, "the data of members differs")
	}
	if len(h.missing) > 0 {
		r.add(checkWarning, "no answer from %s", strings.Join(h.missing, ", "))
	}
	if len(h.reloadFailed) > 0 {
		r.add(checkWarning, "a reload has failed on %s, whose log names the file", strings.Join(h.reloadFailed, ", "))
	}
	switch {
	case h.lag > f.criticalLag:
		r.add(checkCritical, "a member is %d entries behind", h.lag)
	case h.lag > f.warnLag:
		r.add(checkWarning, "a member is %d entries behind", h.lag)
	}
	r.performance = []string{
		fmt.Sprintf("voters=%d;;;0;%d", h.reachable, h.voters),
		fmt.Sprintf("lag=%d;%d;%d;0", h.lag, f.warnLag, f.criticalLag),
		fmt.Sprintf("term=%d", h.term),
		fmt.Sprintf("committed=%dc", h.committed),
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
