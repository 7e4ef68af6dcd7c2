package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/counter"
)

// commands returns the root and all visible commands.
func commands(t *testing.T) []*cobra.Command {
	t.Helper()
	var all []*cobra.Command
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		all = append(all, c)
		for _, child := range c.Commands() {
			walk(child)
		}
	}
	walk(newCommand(&program{Stdout: new(bytes.Buffer), Stderr: new(bytes.Buffer)}))
	if len(all) < 20 {
		t.Fatalf("only %d commands", len(all))
	}
	return all
}

// examples returns the arguments of the tally calls in a help page.
func examples(page string) (calls [][]string) {
	page = strings.ReplaceAll(page, "\\\n", " ")
	for line := range strings.SplitSeq(page, "\n") {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") {
			continue
		}
		// Remove what comes before the last pipe, and the redirection of the output.
		if i := strings.LastIndex(line, "| tally "); i >= 0 {
			line = line[i+2:]
		}
		for _, end := range []string{" | ", " > ", " < ", ")"} {
			line, _, _ = strings.Cut(line, end)
		}
		line = strings.TrimPrefix(line, "source <(")
		if words := strings.Fields(line); len(words) > 0 && words[0] == "tally" {
			calls = append(calls, words[1:])
		}
	}
	return calls
}

// TestEveryHelpPageHasExamplesThatParse checks their commands, flags and number of
// arguments.
func TestEveryHelpPageHasExamplesThatParse(t *testing.T) {
	for _, c := range commands(t) {
		calls := examples(c.Example)
		if len(calls) == 0 {
			t.Errorf("%s: no example that calls tally in %q", c.CommandPath(), c.Example)
		}
		for i, call := range calls {
			// Each call gets a new command line, because flags keep their values.
			root := newCommand(&program{Stdout: new(bytes.Buffer), Stderr: new(bytes.Buffer)})
			found, rest, err := root.Find(call)
			if err == nil {
				err = found.ParseFlags(rest)
			}
			if err == nil && found.Args != nil {
				err = found.Args(found, found.Flags().Args())
			}
			if err != nil {
				t.Errorf("%s: the example tally %s: %v", c.CommandPath(), strings.Join(call, " "), err)
			}
			// Later ones may show how the result is used.
			if i == 0 && c.HasParent() && !strings.HasPrefix(found.CommandPath(), c.CommandPath()) {
				t.Errorf("%s: the first example is one of %s", c.CommandPath(), found.CommandPath())
			}
		}
	}
}

// TestKindsHaveCommands looks for a command for each kind of operation.
func TestKindsHaveCommands(t *testing.T) {
	for _, info := range counter.AllKinds() {
		if info.Guards {
			continue
		}
		if !slices.ContainsFunc(commands(t), func(c *cobra.Command) bool { return c.Name() == info.Word }) {
			t.Errorf("there is no command tally %s", info.Word)
		}
	}
}

func TestEveryCommandSaysWhatItDoes(t *testing.T) {
	for _, c := range commands(t) {
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: short text %q", c.CommandPath(), c.Short)
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" {
				t.Errorf("%s: --%s says nothing", c.CommandPath(), f.Name)
			}
		})
	}
}
