package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/cmd/internal/process"
	"tally/cmd/internal/serve"
)

func (p *program) serveCommand() *cobra.Command {
	node := serve.Program{Environ: p.Environ, Stdout: p.Stdout, Stderr: p.Stderr, Exit: process.Exit}
	c := node.Command()
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		var ignored error
		c.InheritedFlags().VisitAll(func(f *pflag.Flag) {
			if f.Changed {
				ignored = usagef("--%s is for commands that call nodes, not for a node\nAll settings: tally serve --help-all", f.Name)
			}
		})
		if ignored != nil {
			return ignored
		}
		err := run(c, args)
		p.Stderr = serve.WithTimeout(node.ErrorOutput()) // for the error message
		if err == nil || errors.As(err, new(serve.UsageError)) {
			return err
		}
		// Not wrapped, because explain would mistake the cause for a client error.
		return fmt.Errorf("%v", err)
	}
	return c
}
