package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/cmd/tally/internal/top"
)

func (p *program) topCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "top",
		Short: "Show live which groups change most",
		Long: `Show live which groups change most, who leads, and how far members are behind. Rates are averages over
the last --interval. At most 1,000 groups are watched. If nodes require tokens, the role must be admin.

Without a terminal, or with --once, it watches for --interval, prints the result once, and exits.`,
		Example: `  tally top
  tally top --prefix room: --interval 500ms
  tally top --once --interval 5s -o json`,
		Args: arguments(0, 0, "[flags]"),
	}
	prefix := c.Flags().String("prefix", "", "only groups whose IDs begin with `text`")
	interval := c.Flags().Duration("interval", time.Second, "time between updates")
	once := c.Flags().Bool("once", false, "print the result once and exit")
	limit := c.Flags().Int("limit", 20, "maximum number of groups to print")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *interval < 10*time.Millisecond || *limit < 1 {
			return usagef("--interval must be at least 10ms, --limit at least 1")
		}
		return p.with(func(calls *client.Client) error {
			// Report an unreachable cluster before the screen is drawn.
			if _, err := calls.Cluster(c.Context()); err != nil {
				return err
			}
			p.notePattern(c.Context(), calls, *prefix)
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
