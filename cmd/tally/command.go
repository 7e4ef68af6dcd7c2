package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/client"
	"tally/cmd/internal/serve"
	"tally/counter"
)

const intro = `tally runs and uses Tally, a replicated store for group counters.

"tally serve" runs a node. "tally demo" runs three nodes on this machine, so that you can try out failures.`

const rootExamples = `  # One node
  tally serve

  # A cluster of three nodes on this machine, to play with
  tally demo

  # Change, read and watch counters
  tally increase room likes
  tally get room
  tally watch room

  # Another cluster
  tally --endpoints 10.0.0.1:8101,10.0.0.2:8101 status`

// The groups of commands on the help page.
const (
	startGroup    = "start"
	countersGroup = "counters"
	rankingsGroup = "rankings"
	clusterGroup  = "cluster"
	toolsGroup    = "tools"
)

// newCommand returns the root command.
func newCommand(p *program) *cobra.Command {
	root := &cobra.Command{
		Use:           "tally",
		Short:         "Run and use a Tally cluster",
		Long:          intro,
		Example:       rootExamples,
		Args:          cobra.ArbitraryArgs, // p.root reports unknown commands
		RunE:          p.root,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SuggestionsMinimumDistance = 2
	root.SetIn(p.Stdin)
	root.SetOut(p.Stdout)
	root.SetErr(p.Stderr)
	root.SetFlagErrorFunc(explainFlagError)
	p.settings.addFlags(root.PersistentFlags())
	root.PersistentPreRunE = func(c *cobra.Command, _ []string) error {
		// An export never sends its prefix to a node, which would check it.
		if prefix := c.Flags().Lookup("prefix"); prefix != nil {
			if err := counter.CheckPrefix(prefix.Value.String()); err != nil {
				return usagef("--prefix: %s", err.Detail)
			}
		}
		return p.settings.resolve(p)
	}
	root.AddGroup(
		&cobra.Group{ID: startGroup, Title: "Run nodes:"},
		&cobra.Group{ID: countersGroup, Title: "Counters:"},
		&cobra.Group{ID: rankingsGroup, Title: "Contributions and rankings:"},
		&cobra.Group{ID: clusterGroup, Title: "The cluster:"},
		&cobra.Group{ID: toolsGroup, Title: "Tools:"},
	)
	add := func(group string, commands ...*cobra.Command) {
		for _, c := range commands {
			c.GroupID = group
			root.AddCommand(c)
		}
	}
	add(startGroup, p.serveCommand(), p.demoCommand())
	add(countersGroup, p.getCommand(), p.queryCommand(), p.setCommand(), p.increaseCommand(), p.decreaseCommand(), p.deleteCommand(),
		p.holdsCommand(), p.confirmCommand(), p.releaseCommand(),
		p.watchCommand(), p.timelineCommand(), p.batchCommand(), p.groupsCommand(), p.importCommand(), p.exportCommand())
	add(rankingsGroup, p.contributeCommand(), p.increaseContributionCommand(), p.withdrawCommand(), p.contributionsCommand(),
		p.contributorsCommand(), p.rankingCommand(), p.rankingsCommand())
	add(clusterGroup, p.waitCommand(), p.statusCommand(), p.membersCommand(), p.transferCommand(), p.joinCommand(), p.removeCommand(), p.clusterCommand(),
		p.topCommand(), p.usageCommand(), p.checkCommand(), p.backupCommand(), p.setAsideCommand(), p.restoreCommand(), p.recoverCommand(), p.migrateCommand())
	add(toolsGroup, p.benchCommand(), p.tokenCommand(), p.certsCommand(), p.versionCommand(), p.manCommand())
	root.SetCompletionCommandGroupID(toolsGroup)
	root.SetHelpCommandGroupID(toolsGroup)
	p.adaptStandardCommands(root)
	p.completeFlags(root)
	readNumbers(root)
	root.SetUsageTemplate(root.UsageTemplate() + "{{if not .HasParent}}\n" + exitCodes + "{{end}}")
	usage := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		c.Flags().VisitAll(serve.SimplifyForHelp)
		return usage(c)
	})
	return root
}

// readNumbers applies serve.ReadNumbers to c and all commands below it.
func readNumbers(c *cobra.Command) {
	serve.ReadNumbers(c.Flags())
	serve.ReadNumbers(c.PersistentFlags())
	for _, child := range c.Commands() {
		readNumbers(child)
	}
}

func (p *program) root(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return c.Help()
	}
	text := fmt.Sprintf("unknown command %q", args[0])
	if word := strings.ToLower(args[0]); word == "revoke" {
		// The nearest command is "remove", which would remove a member of the cluster.
		text += "; to revoke tokens, list their user in the --revoked-tokens-file of every node, and send the nodes SIGHUP"
	} else if near := commandsNear(c, word); len(near) > 0 {
		text += fmt.Sprintf("; did you mean \"%s\"?", strings.Join(near, `" or "`))
	}
	return usagef("%s\nAll commands: tally --help", text)
}

// commandsNear returns the commands for which word is another name or a typo.
func commandsNear(root *cobra.Command, word string) []string {
	switch word {
	case "list", "ls", "keys":
		return []string{"groups", "get"}
	case "read", "show":
		return []string{"get"}
	case "add", "increment":
		return []string{"increase"}
	case "subtract", "decrement":
		return []string{"decrease"}
	}
	// A word with another first letter is rarely a typo: "reset" and "unset" do not mean "set".
	return slices.DeleteFunc(root.SuggestionsFor(word), func(name string) bool {
		return !strings.HasPrefix(word, name[:1])
	})
}

// adaptStandardCommands adds examples to cobra's built-in help and completion commands.
func (p *program) adaptStandardCommands(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "help":
			c.Example = "  tally help watch"
			c.Args = func(_ *cobra.Command, args []string) error {
				if found, _, _ := root.Find(args); found == root && len(args) > 0 {
					return p.root(root, args)
				}
				return nil
			}
		case "completion":
			c.Args = arguments(0, 0, "bash|fish|powershell|zsh")
			c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
			c.Example = "  # In this shell, and in all new ones\n  source <(tally completion bash)\n  tally completion bash > /etc/bash_completion.d/tally"
			for _, shell := range c.Commands() {
				shell.Example = fmt.Sprintf("  tally completion %s > tally.%s", shell.Name(), shell.Name())
			}
		}
	}
}

func explainFlagError(c *cobra.Command, err error) error {
	if unknown := new(pflag.NotExistError); errors.As(err, &unknown) && unknown.GetSpecifiedName() == "token" {
		return usagef("tokens are not accepted as arguments, because other users of this machine can read those; use --token-file or TALLY_TOKEN")
	}
	return usageError{fmt.Errorf("%w\nAll flags: %s --help", serve.ExplainFlagError(c, err), c.CommandPath())}
}

// exclusive returns an error if both flags are set.
func exclusive(c *cobra.Command, one, other string) error {
	if c.Flags().Changed(one) && c.Flags().Changed(other) {
		return usagef("--%s and --%s exclude each other; use one of them", one, other)
	}
	return nil
}

// arguments returns a validator for the number of arguments. A maximum of -1 means no limit.
func arguments(minimum, maximum int, form string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) < minimum || maximum >= 0 && len(args) > maximum {
			return usagef("usage: %s\nFor details, run: %s --help", strings.TrimSpace(c.CommandPath()+" "+form), c.CommandPath())
		}
		return nil
	}
}

// settings are the flags of all commands.
type settings struct {
	Endpoints []string
	TokenFile string
	CAFile    string
	User      string
	Timeout   time.Duration
	Output    string

	token string // see findToken

	hasDefaultEndpoints bool
}

// defaultEndpoints are the nodes of scripts/cluster.sh and "tally demo". The first is
// also the default of "tally serve".
const defaultEndpoints = "127.0.0.1:8101,127.0.0.1:8102,127.0.0.1:8103"

func (s *settings) addFlags(f *pflag.FlagSet) {
	f.StringSliceVarP(&s.Endpoints, "endpoints", "e", nil, "`nodes` to call, as host:port or URL; the other nodes are discovered if the cluster requires no tokens, or if your role is service or admin (TALLY_ENDPOINTS; default "+defaultEndpoints+")")
	f.StringVar(&s.TokenFile, "token-file", "", "`file` with a bearer token (TALLY_TOKEN_FILE, or TALLY_TOKEN for the token itself)")
	f.StringVar(&s.CAFile, "ca-file", "", "PEM `file` with the CA of the nodes' certificates; endpoints without a scheme then use https (TALLY_CA_FILE)")
	f.StringVar(&s.User, "user", "", "your user `name`, for nodes that require no tokens (TALLY_USER)")
	f.DurationVar(&s.Timeout, "timeout", 5*time.Second, "maximum duration of a call, including retries")
	f.StringVarP(&s.Output, "output", "o", "", "output `format`: table, plain, json or yaml (default: table on a terminal, otherwise plain)")
}

// withSchemes trims endpoints, and makes them use TLS if there is a CA. It overwrites its argument.
func (s *settings) withSchemes(endpoints []string) []string {
	for i, endpoint := range endpoints {
		endpoints[i] = strings.TrimSpace(endpoint)
		if s.CAFile != "" && !strings.Contains(endpoint, "://") {
			endpoints[i] = "https://" + endpoints[i]
		}
	}
	return endpoints
}

// resolve completes the settings from the environment and checks them.
func (s *settings) resolve(p *program) error {
	for _, arg := range p.args {
		if strings.Contains(arg, "\n") { // pflag would use only the first line of a list
			return usagef("the argument %q has several lines; separate the values of a list with commas", arg)
		}
	}
	if s.Endpoints != nil && len(s.Endpoints) == 0 { // perhaps an unset shell variable
		return usagef("--endpoints is empty; name a node, or leave the flag out")
	}
	s.hasDefaultEndpoints = s.Endpoints == nil && p.getenv("TALLY_ENDPOINTS") == ""
	if s.Endpoints == nil {
		s.Endpoints = strings.Split(cmp.Or(p.getenv("TALLY_ENDPOINTS"), defaultEndpoints), ",")
	}
	s.CAFile = cmp.Or(s.CAFile, p.getenv("TALLY_CA_FILE"))
	s.Endpoints = s.withSchemes(s.Endpoints)
	s.User = cmp.Or(s.User, p.getenv("TALLY_USER"))
	s.TokenFile = cmp.Or(s.TokenFile, p.getenv("TALLY_TOKEN_FILE"))
	if s.Output != "" && !slices.Contains(outputForms(), s.Output) {
		return usagef("unknown output format %q; use one of %s", s.Output, strings.Join(outputForms(), ", "))
	}
	if s.Timeout <= 0 {
		return usagef("--timeout must be more than 0")
	}
	return nil
}

// findToken reads the token when the first client is created, because some commands
// need none. The file may be a pipe, so the token is kept.
func (s *settings) findToken(p *program) (err error) {
	switch {
	case s.token != "":
	case s.TokenFile != "":
		s.token, err = readToken(s.TokenFile)
	default:
		s.token, err = cleanToken([]byte(p.getenv("TALLY_TOKEN")))
	}
	return err
}

func (p *program) clientOf(endpoints []string, options ...client.Option) (*client.Client, error) {
	options = append(options, client.WithTimeout(p.settings.Timeout))
	if err := p.settings.findToken(p); err != nil {
		return nil, usageError{err}
	}
	if p.settings.token != "" {
		options = append(options, client.WithTokenSource(tokenSource(p.settings.TokenFile, p.settings.token)))
	}
	if p.settings.CAFile != "" {
		options = append(options, client.WithCAFile(p.settings.CAFile))
	}
	if p.settings.User != "" {
		options = append(options, client.WithUser(p.settings.User))
	}
	c, err := client.New(endpoints, options...)
	if err != nil {
		return nil, usageError{err}
	}
	return c, nil
}

// with creates a client, passes it to call, and closes it.
func (p *program) with(call func(*client.Client) error) error {
	c, err := p.clientOf(p.settings.Endpoints)
	if err != nil {
		return err
	}
	return errors.Join(call(c), c.Close())
}
