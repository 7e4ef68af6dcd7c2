package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"tally/bench/internal/rig"
	"tally/bench/internal/surge"
)

func surgeCommand() *cobra.Command {
	var (
		on     rig.Rig
		config surge.Config
		works  []string
	)
	command := &cobra.Command{
		Use:   "surge",
		Short: "What happens when calls arrive faster than a cluster can answer?",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if config.Cases, err = choose(surge.Cases(), works); err != nil {
				return err
			}
			return on.Run(c.Context(), func(ctx context.Context) error { return surge.Run(ctx, &on, config) })
		},
	}
	command.Long = command.Short + " It needs Linux and two cores.\n\nCases:"
	for _, c := range surge.Cases() {
		command.Long += fmt.Sprintf("\n  %-11v %s", c, c.Description())
	}
	f := command.Flags()
	f.StringSliceVar(&works, "work", nil, "only these `cases`: "+names(surge.Cases()))
	f.Float64SliceVar(&config.Factors, "factors", nil, "offer these `multiples` of the capacity, such as 0.5,1,2,3; without it 2, and 0.5 in failover")
	f.IntVar(&config.Rounds, "rounds", 1, "`number` of surges for each case and factor")
	f.DurationVar(&config.Time, "time", 0, "length of a surge (default 25s for a crowd, 12s for a service)")
	f.DurationVar(&config.After, "after", 6*time.Second, "how long to watch the recovery; the last second only confirms it")
	f.Float64Var(&config.Loops, "loops", -1, "`number` of busy loops on the nodes' core, such as 0.5 or 2; -1 is 0.5 for a crowd, 4 or 12 for a service")
	f.BoolVar(&config.Unpinned, "unpinned", false, "let nodes and callers use all cores, without busy loops; this needs neither Linux nor two cores")
	f.IntVar(&config.Capacity, "capacity", 0, "assume this `number` of calls per second, instead of measuring it")
	f.IntVar(&config.Viewers, "viewers", 12_000, "`number` of viewers in a crowd; each needs an open file")
	f.DurationVar(&config.Patience, "patience", 10*time.Second, "how long a viewer waits for a response")
	f.BoolVar(&config.Polite, "retry-after", false, "viewers obey Retry-After")
	f.StringVar(&config.Old, "old", "", "also measure the nodes and clients of an older `commit`")
	f.StringVar(&config.Chart, "chart", "", "draw goodput against offered load into this SVG `file`")
	addNodeFlags(command, &on, &config)
	return command
}

// stormCommand runs one case of surge, with the --rounds and --time of the root command.
func (b *bench) stormCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "storm",
		Short: "What does a failover cost a busy service? This is surge --work failover --unpinned.",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if b.duration <= 0 {
				return errors.New("--time must be more than 0")
			}
			length := max(b.duration, time.Second) // no surge is shorter
			command := surgeCommand()
			command.SilenceErrors, command.SilenceUsage = true, true
			command.SetArgs([]string{"--work=failover", "--unpinned", fmt.Sprint("--rounds=", b.rounds), fmt.Sprint("--time=", length)})
			return command.ExecuteContext(c.Context())
		},
	}
}

// addNodeFlags adds the flags that surge and room share.
func addNodeFlags(command *cobra.Command, on *rig.Rig, config *surge.Config) {
	f := command.Flags()
	f.StringVar(&config.Program, "program", "", "`path` of a tally that serves the nodes, instead of this tree")
	f.StringArrayVar(&config.NodeFlags, "node-flag", nil, "give Tally's nodes this `flag`, as in --node-flag=--log-level=debug")
	f.StringVar(&config.Logs, "logs", "", "keep each round's timeline, and Tally's logs and metrics, in this `directory`")
	f.StringVar(&on.Profiles, "profile", "", "write CPU profiles of the nodes in each round into this `directory`")
	f.BoolVar(&config.BuildOnly, "build-only", false, "only compile the programs, so that the next run starts at once")
}
