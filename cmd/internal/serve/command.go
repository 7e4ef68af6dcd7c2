package serve

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const examples = `  # One node on loopback: clients on 127.0.0.1:8101, data in ./tally-data
  tally serve

  # The first of three initial members; the others differ only in name and addresses
  tally serve --node-id n1 --data-dir /var/lib/tally --insecure \
    --http-addr 10.0.0.1:8101 --peer-addr 10.0.0.1:9101 \
    --initial-cluster n1=10.0.0.1:9101,n2=10.0.0.2:9101,n3=10.0.0.3:9101

  # A node that joins later
  tally serve --node-id n4 --data-dir /var/lib/tally --insecure \
    --http-addr 10.0.0.4:8101 --peer-addr 10.0.0.4:9101 --join 10.0.0.1:9101

  # Before a restart or an upgrade: list all problems in the settings and rules, and start nothing
  tally serve --config /etc/tally/tally.yaml --check`

const closing = `Each setting is taken from the first of these that has it:
  1. its flag                       --node-id n1
  2. its environment variable       TALLY_NODE_ID=n1
  3. the YAML file of --config      node-id: n1
Unknown variables and keys are errors. A number of bytes can have a unit, as in 2GiB.

SIGHUP reloads the certificates, the keys that verify tokens, the rules and the revoked tokens. From the
--config file, it reloads only log-level and prefix-bytes-max.

Exit codes:
  0    stopped cleanly after SIGINT or SIGTERM, or --check found no problem
  1    could not start, or could not stop cleanly
  2    crashed because of a bug; please report the output
  64   wrong flags, environment or configuration file; correct them before a restart
  70   the node stopped itself: its disk failed, its Raft log is corrupt, or the
       cluster has lost writes
`

// Command returns the command that runs a node.
func (p *Program) Command() *cobra.Command {
	s := defaultSettings()
	groups := s.flagGroups()
	flags := flagSet(groups)
	// This flag is no setting: in the environment or a file, it would keep every node from starting.
	actions := flagGroup{Title: "Instead of running a node", Flags: pflag.NewFlagSet("actions", pflag.ContinueOnError)}
	onlyCheck := actions.Flags.Bool("check", false, "validate the settings, rules, keys and certificates, list all problems, and exit; touches neither data nor ports")
	c := &cobra.Command{
		Use:     "serve",
		Short:   "Run a node of a Tally cluster",
		Example: examples,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return UsageError{fmt.Errorf("unexpected argument %q; all settings are flags: tally serve --help", args[0])}
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error {
			ctx := c.Context()
			if *onlyCheck {
				return stopInTime(ctx, s.Node, func() error { return p.check(&s, flags) })
			}
			err := stopInTime(ctx, s.Node, func() error {
				if err := s.resolve(flags, p.Environ); err != nil {
					return UsageError{err}
				}
				return nil
			})
			if err != nil {
				return err
			}
			// Only now are the timeouts of the environment and the file known.
			return stopInTime(ctx, s.Node, func() error { return p.serve(ctx, s) })
		},
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	c.Flags().AddFlagSet(flags)
	c.Flags().AddFlagSet(actions.Flags)
	c.SetOut(p.Stdout)
	c.SetErr(p.Stderr)
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return UsageError{fmt.Errorf("%w\nAll settings: tally serve --help", ExplainFlagError(c, err))}
	})
	c.SetHelpFunc(func(*cobra.Command, []string) { fmt.Fprint(p.Stdout, help(append(groups, actions))) })
	return c
}

func help(groups []flagGroup) string {
	var text strings.Builder
	fmt.Fprintf(&text, "Run one node of a Tally cluster. Clients may call any node; three nodes survive the loss of one.\n\n"+
		"Usage:\n  tally serve [flags]\n\nExamples:\n%s\n\n", examples)
	for _, g := range groups {
		fmt.Fprintf(&text, "%s:\n%s\n", g.Title, withUnits(g.Flags).FlagUsagesWrapped(100))
	}
	text.WriteString(closing)
	return text.String()
}

// ExplainFlagError rewrites a flag error without Go jargon. For an unknown flag, it suggests a
// similar name.
func ExplainFlagError(c *cobra.Command, err error) error {
	unknown, invalid := new(pflag.NotExistError), new(pflag.InvalidValueError)
	switch {
	case errors.As(err, &invalid):
		flag := invalid.GetFlag()
		return fmt.Errorf("--%s %s: %w", flag.Name, invalid.GetValue(), explainType(flag, invalid.Unwrap()))
	case errors.As(err, &unknown):
		if guess := nearestFlag(unknown.GetSpecifiedName(), c.Flags()); guess != "" {
			return fmt.Errorf("%w; did you mean --%s?", err, guess)
		}
	}
	return err
}

// explainType returns an error that describes the flag's valid values, or err for an uncommon flag
// type.
func explainType(flag *pflag.Flag, err error) error {
	if _, isSize := flag.Value.(sizeValue); isSize {
		return errors.New("want a number of bytes, or a size such as 64MiB or 2GiB")
	}
	switch flag.Value.Type() {
	case "duration":
		return errors.New("want a duration such as 500ms, 5s, 2m or 72h")
	case "uint64", "uint":
		return errors.New("want a whole number, 0 or more")
	case "int", "int64":
		return errors.New("want a whole number")
	case "float64":
		return errors.New("want a number")
	case "bool":
		return errors.New("want true or false")
	}
	return err
}
