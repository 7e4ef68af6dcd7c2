package main

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/client"
)

// Limits of completion, which has to be fast.
const (
	completionTimeout = time.Second
	completionMax     = 200
)

// complete runs ask to fetch shell completions from the cluster. It returns none on failure.
func (p *program) complete(ctx context.Context, ask func(context.Context, *client.Client) []string) ([]string, cobra.ShellCompDirective) {
	var words []string
	if p.settings.resolve(p) == nil {
		ctx, cancel := context.WithTimeout(ctx, completionTimeout)
		defer cancel()
		_ = p.with(func(calls *client.Client) error { // the shell would show an error as a completion
			words = ask(ctx, calls)
			return nil
		})
	}
	return slices.DeleteFunc(words, isUnsafeWord), cobra.ShellCompDirectiveNoFileComp
}

// isUnsafeWord reports whether a name could be taken for a flag or for shell syntax. Any user can
// choose names. Bash inserts the common prefix of several completions without quotes, and cobra's
// script evaluates the command line at the next Tab.
func isUnsafeWord(name string) bool {
	return strings.HasPrefix(name, "-") || strings.ContainsFunc(name, func(c rune) bool {
		return !unicode.In(c, unicode.Letter, unicode.Mark, unicode.Digit) && !strings.ContainsRune("-_.:/@#+", c)
	})
}

func (p *program) completeGroups(c *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return p.complete(c.Context(), func(ctx context.Context, calls *client.Client) (words []string) {
		for group, err := range calls.Groups(ctx, prefix) {
			if err != nil || len(words) == completionMax {
				break
			}
			words = append(words, group.Group)
		}
		return words
	})
}

func (p *program) completeGroupAndKeys(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return p.completeGroups(c, args, prefix)
	}
	return p.complete(c.Context(), func(ctx context.Context, calls *client.Client) (words []string) {
		reading, err := calls.GetStale(ctx, args[0])
		if err != nil {
			return nil
		}
		for _, one := range reading.Counters {
			words = append(words, one.Key)
		}
		return words
	})
}

func (p *program) completeGroupUserAndKeys(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 1 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return p.completeGroupAndKeys(c, args, prefix)
}

func (p *program) completeRankings(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return p.complete(c.Context(), func(ctx context.Context, calls *client.Client) (words []string) {
		list, _ := calls.Rankings(ctx)
		for _, r := range list {
			words = append(words, r.Name)
		}
		return words
	})
}

// completeKeys completes a flag with the counters of the first group argument.
func (p *program) completeKeys(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return p.completeGroupAndKeys(c, args, prefix)
}

// completeFlags sets the completions of all flags of a command and its subcommands.
// Only flags that take a file or directory complete file names.
func (p *program) completeFlags(c *cobra.Command) {
	words := map[string]cobra.CompletionFunc{
		"tally --output":        cobra.FixedCompletions(outputForms(), cobra.ShellCompDirectiveNoFileComp),
		"tally bench --work":    cobra.FixedCompletions(benchWorks(), cobra.ShellCompDirectiveNoFileComp),
		"tally token --may":     cobra.FixedCompletions(tokenVerbs(), cobra.ShellCompDirectiveNoFileComp),
		"tally token --role":    cobra.FixedCompletions(tokenRoles(), cobra.ShellCompDirectiveNoFileComp),
		"tally check --probe":   p.completeGroups,
		"tally groups --prefix": p.completeGroups,
		"tally top --prefix":    p.completeGroups,
		"tally usage --prefix":  p.completeGroups,
		"tally wait --node":     p.completeNodes,
		"tally watch --key":     p.completeKeys,
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		complete, ok := words[c.CommandPath()+" --"+f.Name]
		value, _ := pflag.UnquoteUsage(f)
		if f.NoOptDefVal != "" || !ok && (value == "file" || value == "directory") {
			return
		}
		if !ok {
			complete = cobra.NoFileCompletions
		}
		_ = c.RegisterFlagCompletionFunc(f.Name, complete) // fails only if the flag does not exist
	})
	for _, child := range c.Commands() {
		p.completeFlags(child)
	}
}

func (p *program) completeNodes(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return p.complete(c.Context(), func(ctx context.Context, calls *client.Client) (words []string) {
		cluster, err := calls.Cluster(ctx)
		if err != nil {
			return nil
		}
		for _, m := range cluster.Members {
			words = append(words, m.ID)
		}
		return words
	})
}
