package serve

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Command returns the command that runs a node.
func (p *Program) Command() *cobra.Command {
	s := defaultSettings()
	groups := s.flagGroups()
	flags := flagSet(groups)
	// This flag is no setting: in the environment or a file, it would keep every node from starting.
	actions := flagGroup{Title: "Instead of running a node", Flags: pflag.NewFlagSet("actions", pflag.ContinueOnError)}
	onlyCheck := actions.Flags.Bool("check", false, "validate the settings, rules, keys and certificates, list all problems, and exit; touches neither data nor ports")
	helpAll := actions.Flags.Bool("help-all", false, "list all settings, and exit")
	groups = append(groups, actions)
	c := &cobra.Command{
		Use:     "serve",
		Short:   "Run a node of a Tally cluster",
		Example: examples,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return UsageError{fmt.Errorf("unexpected argument %q; all settings are flags: tally serve --help-all", args[0])}
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error {
			if *helpAll {
				fmt.Fprint(p.Stdout, fullHelp(groups))
				return nil
			}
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
		return UsageError{fmt.Errorf("%w\nAll settings: tally serve --help-all", ExplainFlagError(c, err))}
	})
	c.SetHelpFunc(func(*cobra.Command, []string) { fmt.Fprint(p.Stdout, shortHelp(groups)) })
	return c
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
