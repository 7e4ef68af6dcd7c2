package main

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/internal/encoding/hint"
	"tally/server"
)

const purposeHelp = `You must say what the new cluster is for. With --replace, it takes the place of the old cluster: old nodes that
meet it never serve again, and clients follow it. With --copy, it runs beside the old cluster, for example for a test, and stops none.`

// noClusterID is the value of a --replace without IDs.
const noClusterID = "this"

// clusterIDsPattern matches a cluster ID, or several with commas between them.
var clusterIDsPattern = regexp.MustCompile(`^[0-9a-f]{8,}(,[0-9a-f]{8,})*$`)

// purposeFlags are the flags with which restore and recover learn what the new cluster is for.
type purposeFlags struct {
	replace []string
	copy    bool
}

func addPurposeFlags(c *cobra.Command) *purposeFlags {
	f := &purposeFlags{}
	c.Flags().StringSliceVar(&f.replace, "replace", nil, "take the place of this node's cluster, or with --replace=ID,... of exactly the clusters with these `IDs`")
	c.Flags().Lookup("replace").NoOptDefVal = noClusterID
	c.Flags().BoolVar(&f.copy, "copy", false, "run beside the old cluster, for a test or for staging")
	return f
}

// purposeArguments demands count arguments. A flag whose value is optional takes none after a space, so
// the ID in "--replace ID" arrives as an argument.
func purposeArguments(count int, form string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if at := slices.IndexFunc(args, clusterIDsPattern.MatchString); at >= 0 && len(args) > count && c.Flags().Changed("replace") {
			return usagef("write --replace=%s, with an equals sign", args[at])
		}
		return arguments(count, count, form)(c, args)
	}
}

func (f *purposeFlags) read(config server.Config) (server.Purpose, error) {
	purpose := server.Purpose{
		Replace:     len(f.replace) > 0,
		Copy:        f.copy,
		IDs:         slices.DeleteFunc(slices.Clone(f.replace), func(id string) bool { return id == noClusterID }),
		NamesOthers: len(config.Join) > 0 || len(config.InitialCluster) > 1 || len(config.Peers) > 1,
	}
	for _, id := range purpose.IDs {
		if !clusterIDsPattern.MatchString(id) {
			return purpose, usagef("--replace: %q is not a cluster ID; give the ID, or its first 8 characters", id)
		}
	}
	return purpose, nil
}

// explainPurpose turns a *server.PurposeError into an error with the command lines among which the user must
// choose. It returns nil for other errors.
func explainPurpose(c *cobra.Command, args []string, err error) error {
	doubt, ok := errors.AsType[*server.PurposeError](err)
	if !ok {
		return nil
	}
	command := withoutPurpose(c, args)
	var text strings.Builder
	for _, ids := range doubt.Choices {
		fmt.Fprintf(&text, "To take the place of cluster %s, whose nodes then never serve again:\n  %s --replace=%s\n",
			strings.Join(ids, " and "), command, strings.Join(ids, ","))
	}
	if doubt.MayCopy {
		fmt.Fprintf(&text, "To make a copy, which stops no cluster:\n  %s --copy", command)
	}
	return usagef("%s Nothing was changed.\n%s", doubt.Problem, strings.TrimSuffix(text.String(), "\n"))
}

// withoutPurpose returns the command line that the user has typed, without --replace and --copy.
func withoutPurpose(c *cobra.Command, args []string) string {
	var command strings.Builder
	command.WriteString(c.CommandPath())
	for _, arg := range args {
		if arg != "-" {
			arg = hint.ShellWord(arg)
		}
		command.WriteString(" " + arg)
	}
	c.LocalFlags().VisitAll(func(flag *pflag.Flag) {
		switch {
		case !flag.Changed || flag.Name == "replace" || flag.Name == "copy":
		case flag.Value.String() == flag.NoOptDefVal:
			command.WriteString(" --" + flag.Name)
		default:
			command.WriteString(" --" + flag.Name + "=" + hint.ShellWord(flag.Value.String()))
		}
	})
	if slices.Contains(args, "-") {
		command.WriteString(" <BACKUP")
	}
	return command.String()
}

// warnOfSparedSource points out an ID that may be mistyped. It cannot be refused, because the cluster to
// replace may be staging, or the result of an earlier restore.
func (p *program) warnOfSparedSource(r server.Restoration, dataDir, command string) {
	isSource := func(id string) bool { return strings.HasPrefix(r.Source, id) }
	if len(r.Replaces) > 0 && !r.ReplacesResident && r.Source != "" && !slices.ContainsFunc(r.Replaces, isSource) {
		fmt.Fprintf(p.Stderr, "The backup comes from cluster %.8s, which --replace does not name, so its nodes can still serve. "+
			"To replace that cluster too, restore again:\n  tally set-aside --data-dir %s && %s --replace=%s,%.8[1]s\n",
			r.Source, hint.ShellWord(dataDir), command, strings.Join(r.Replaces, ","))
	}
}

func replacesRow(ids []string) []string {
	return []string{"replaces", cmp.Or(strings.Join(ids, ", "), "no cluster")}
}

// stepsAfter says how to proceed with a new cluster that replaces these clusters.
func stepsAfter(replaces []string) string {
	if len(replaces) > 0 {
		return nextSteps
	}
	return `The result is a copy: a new cluster that has only this node, and that stops no other cluster.
If the original still runs, the settings of the copy must have neither its addresses nor its --backup-to.
To listen on an address other than loopback, a node needs TLS and tokens, or --insecure.`
}
