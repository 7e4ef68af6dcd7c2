package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
)

func (p *program) clusterCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "cluster",
		Short:   "Show or change the cluster level, for upgrades",
		Example: "  tally cluster level",
		Args:    arguments(0, 0, "level"),
		RunE:    func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(p.levelCommand())
	return c
}

func (p *program) levelCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "level [raise|hold]",
		Short: "Show, raise or hold the cluster level",
		Long: `Show the cluster level, and the highest level that each member's version supports. The level determines
which data formats and features the cluster uses.

Ten minutes after all members support a higher level, the cluster raises its level. Until then, you can roll
each member back to its older version. After that, versions that do not support the level cannot start.

  raise  raise the level now
  hold   keep the level until you raise it`,
		Example: `  tally cluster level
  tally cluster level hold`,
		Args:      arguments(0, 1, "[raise|hold]"),
		ValidArgs: []string{"raise", "hold"},
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return p.showCluster(c.Context(), levelDocument)
			}
			if args[0] != "raise" && args[0] != "hold" {
				return usagef("%q is not raise or hold; use one of them, or no argument to show the level", args[0])
			}
			return p.changeCluster(levelDocument, func(calls *client.Client) (counter.Cluster, error) {
				return calls.ChangeLevel(c.Context(), args[0] == "hold")
			})
		},
	}
}

func levelDocument(cluster counter.Cluster) document {
	d := document{value: cluster, header: []string{"NODE", "HIGHEST LEVEL"}}
	for _, m := range cluster.Members {
		known := "?"
		if m.HighestLevel > 0 {
			known = fmt.Sprint(m.HighestLevel)
		}
		d.rows = append(d.rows, []string{m.ID, known})
	}
	d.note = fmt.Sprintf("\nThe cluster uses level %d", cluster.Level)
	active := []string{"cluster level", fmt.Sprint(cluster.Level)}
	if cluster.LevelHeld {
		d.note += ", which is held until you run \"tally cluster level raise\""
		active = append(active, "held")
	}
	d.note += "."
	d.plain = slices.Concat(d.rows, [][]string{active})
	return d
}
