package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/cmd/tally/internal/top"
)

func (p *program) topCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "top",
		Short: "Show the busiest groups and callers, updated live",
		Long: `Show the groups with the most writes, the leader, and the lag of each member. Rates are averages over
the last --interval. The 1,000 most active groups are watched. If nodes require tokens, the role must be admin.

It also shows the busiest callers of the last minute on all nodes, regardless of --prefix: their number of
calls, the time that those calls took, and their most frequent error. A caller without a name appears by address.

Without a terminal, or with --once, it watches for --interval, prints the result once, and exits. The
plain format contains only the groups. With --callers, it immediately prints only the callers.`,
		Example: `  tally top
  tally top --callers
  tally top --prefix room: --interval 500ms
  tally top --once --interval 5s -o json`,
		Args: arguments(0, 0, "[flags]"),
	}
	prefix := c.Flags().String("prefix", "", "only groups whose IDs begin with `text`")
	interval := c.Flags().Duration("interval", time.Second, "time between updates")
	once := c.Flags().Bool("once", false, "print the result once and exit")
	limit := c.Flags().Int("limit", 20, "maximum number of groups, and of callers, to print")
	callers := c.Flags().Bool("callers", false, "print only the busiest callers of the last minute, and exit")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *interval < 10*time.Millisecond || *limit < 1 {
			return usagef("--interval must be at least 10ms, --limit at least 1")
		}
		if *callers && *prefix != "" {
			return usagef("callers are counted for all groups together; leave out --prefix")
		}
		if *callers {
			return p.topCallers(c.Context(), *limit)
		}
		return p.with(func(calls *client.Client) error {
			// Report an unreachable cluster before the screen is drawn.
			if _, err := calls.Cluster(c.Context()); err != nil {
				return err
			}
			m := top.Open(top.Config{Client: calls, Prefix: *prefix})
			defer m.Close()
			if *once || p.settings.Output != "" || !isTerminal(p.Stdin) || !isTerminal(p.Stdout) {
				return p.topOnce(c.Context(), m, *interval, *limit)
			}
			return top.Show(c.Context(), m, *interval, p.Stdin, p.Stdout)
		})
	}
	return c
}

func (p *program) topOnce(ctx context.Context, m *top.Monitor, interval time.Duration, limit int) error {
	if err := m.WaitStarted(ctx); err != nil && ctx.Err() == nil {
		fmt.Fprintf(p.Stderr, "note: changes are missing, because the groups cannot be watched: %v\n", err)
	}
	select {
	case <-time.After(interval):
	case <-ctx.Done():
		return ctx.Err()
	}
	s := m.Snapshot(ctx, limit)
	if s.Err != nil {
		return s.Err
	}
	if p.form() == formTable {
		return s.Print(p.Stdout)
	}
	return p.print(document{value: s, rows: s.GroupRows()})
}

func (p *program) topCallers(ctx context.Context, limit int) error {
	best := p.askBestEndpoint(ctx)
	if best.err != nil {
		return best.err
	}
	overview, err := p.overviewAt(ctx, best.endpoint)
	if err != nil {
		return err
	}
	for _, m := range best.cluster.Members {
		if _, reported := overview.Nodes[m.ID]; !reported {
			fmt.Fprintf(p.Stderr, "note: the calls to %s are missing, because it does not answer %s; to find out why, run: tally status\n", m.ID, best.cluster.Node)
		}
	}
	callers := overview.Callers[:min(limit, len(overview.Callers))]
	return p.print(document{value: map[string]any{"callers": callers}, header: top.CallersHeader(), rows: top.CallerRows(callers)})
}
