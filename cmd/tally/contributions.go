package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
)

func (p *program) contributeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "contribute GROUP USER KEY[=VALUE]...",
		Short: "Set a user's contributions to counters, to 1 or to the given values",
		Long: `Set a user's contributions, such as a like or a vote, to counters of a group in one atomic write. Each
counter changes by the difference from the user's previous contribution, so the user is counted only once.
--min and --max limit the counters. With --ttl, the contribution is withdrawn when it expires.

With --keep, only a better value replaces the user's contribution. A value of 0 then changes nothing.

` + contributionColumns,
		Example: `  tally contribute room ann likes
  tally contribute room ann viewers --ttl 60s
  tally contribute day:7 ann score=300 --keep highest
  tally contribute poll ann yes --exclusive yes --exclusive no`,
	}
	p.completeContribution(c, "GROUP USER KEY[=VALUE]...", keepFlag(c), (*client.Client).Contribute)
	return c
}

func (p *program) increaseContributionCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "increase-contribution GROUP USER KEY[=BY]...",
		Short:   "Increase a user's contributions to counters, by 1 or by the given values",
		Long:    "Increase a user's contributions to counters of a group, and the counters with them, in one atomic write.\n\n" + contributionColumns,
		Example: "  tally increase-contribution room ann gifts=50",
	}
	p.completeContribution(c, "GROUP USER KEY[=BY]...", new(keep), (*client.Client).IncreaseContribution)
	return c
}

const contributionColumns = "The output has one line per counter: key, the user's contribution, value of the counter, number of contributors, and expiry."

// completeContribution sets up the arguments, flags and action shared by contribute and
// increase-contribution.
func (p *program) completeContribution(c *cobra.Command, form string, best *keep, call func(*client.Client, context.Context, string, string, map[string]int64, ...client.CallOption) (counter.Result, error)) {
	c.Args = arguments(3, -1, form)
	c.ValidArgsFunction = p.completeGroupUserAndKeys
	limits, life, once := boundsFlags(c), expiryFlags(c, "contributions"), repeatFlags(c)
	others := c.Flags().StringArray("exclusive", nil, "withdraw the user's contribution to this `counter`, unless it is one of the arguments; repeatable")
	c.RunE = func(c *cobra.Command, args []string) error {
		p.noteCommaLists(args[2:])
		values, err := parseAssignments(args[2:], true)
		if err != nil {
			return err
		}
		if at := slices.IndexFunc(args[2:], lacksValue); at >= 0 && *best != 0 { // a time of 1 could never be beaten
			return usagef("--keep needs a value to compare; write %s=VALUE", args[2+at])
		}
		if at := slices.IndexFunc(*others, func(key string) bool { return strings.Contains(key, ",") }); at >= 0 { // as one key, it would allow a second vote
			return usagef("--exclusive %s has a comma; repeat --exclusive for each counter, or use \"tally batch\" if a key contains a comma", (*others)[at])
		}
		options, err := life.options()
		if err != nil {
			return err
		}
		options = slices.Concat(options, limits.options(), best.options(), once.options())
		return p.changeContributions(args[1], *best, func(calls *client.Client) (counter.Result, error) {
			return call(calls, c.Context(), args[0], args[1], values, append(options, client.Exclusive(*others...))...)
		})
	}
}

func (p *program) withdrawCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "withdraw GROUP USER KEY... | --all USER",
		Short: "Remove a user's contributions to counters",
		Long: `Remove a user's contributions to counters of a group, and subtract them from the counters.

With --all, remove the user's contributions in all groups: to all counters, or only to those that --key
names. This takes several steps. If it fails, some may have been removed: run it again to remove the rest.`,
		Example: `  tally withdraw room ann likes
  tally withdraw --all ann
  tally withdraw --all bot --key hearts`,
		ValidArgsFunction: p.completeGroupUserAndKeys,
	}
	all := c.Flags().Bool("all", false, "remove all contributions of the user, in all groups")
	keys := c.Flags().StringArray("key", nil, "with --all: remove only the contributions to counters with this `key`; can be repeated")
	once := repeatFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case *all && len(args) == 1 && !once.given():
			return p.withdrawAll(c.Context(), args[0], *keys)
		case *all || len(args) < 3 || len(*keys) > 0:
			return usagef("name a group, a user and the counters, or use --all USER with no other flag than --key")
		}
		operation := counter.Operation{Kind: counter.Withdraw, Group: args[0], Contributor: args[1], Keys: args[2:]}
		return p.changeContributions(args[1], 0, func(calls *client.Client) (counter.Result, error) {
			return calls.Batch(c.Context(), []counter.Operation{operation}, once.options()...)
		})
	}
	return c
}

func (p *program) withdrawAll(ctx context.Context, user string, keys []string) error {
	return p.with(func(calls *client.Client) error {
		var withdrawn int
		var err error
		if len(keys) == 0 {
			withdrawn, err = calls.WithdrawAll(ctx, user)
		} else {
			withdrawn, err = calls.WithdrawAllKeys(ctx, user, keys)
		}
		if err != nil {
			return err
		}
		return p.print(document{
			value:  map[string]any{"user": user, "withdrawn": withdrawn},
			header: []string{"WITHDRAWN"}, rows: [][]string{{strconv.Itoa(withdrawn)}},
		})
	})
}

// changeContributions changes contributions of a user to one group, and prints the result.
func (p *program) changeContributions(user string, best keep, call func(*client.Client) (counter.Result, error)) error {
	return p.with(func(calls *client.Client) error {
		result, err := call(calls)
		if err != nil {
			return keyedError{err}
		}
		d := contributionsDocument(&result, user, best)
		d.note = best.note(&result)
		if result.Replayed {
			d.note = replayedNote
		}
		return p.print(d)
	})
}

func (p *program) contributionsCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "contributions GROUP USER [KEY...]",
		Short: "Read counters of a group, with a user's contributions to them",
		Long:  "Read some or all counters of a group, with a user's contributions to them.\n\n" + contributionColumns,
		Example: `  tally contributions room ann
  tally contributions room ann likes -o json`,
		Args:              arguments(2, -1, "GROUP USER [KEY...]"),
		ValidArgsFunction: p.completeGroupUserAndKeys,
		RunE: func(c *cobra.Command, args []string) error {
			return p.with(func(calls *client.Client) error {
				read, err := calls.Contributions(c.Context(), args[0], args[1], args[2:]...)
				if err != nil {
					return err
				}
				d := contributionsDocument(&counter.Result{Revision: read.Revision, Outcomes: []counter.Outcome{{Group: read.Group, Contributions: read.Contributions}}}, args[1], 0)
				if len(d.rows) == 0 {
					d.note = fmt.Sprintf("The group %q has no such counters.", read.Group)
				}
				return p.print(d)
			})
		},
	}
}

// contributionsDocument returns the output for a user's contributions in the only outcome of result.
func contributionsDocument(result *counter.Result, user string, best keep) document {
	d := document{header: []string{"KEY", "CONTRIBUTION", "COUNTER", "CONTRIBUTORS", "EXPIRES"}}
	d.value = changeJSON(result, counter.Operation{Kind: counter.Contribute, Contributor: user, Keep: counter.Keep(best)})
	for _, c := range result.Outcomes[0].Contributions {
		expires := ""
		if c.ExpiresMs != 0 {
			expires = counter.TimeText(c.ExpiresMs)
		}
		d.rows = append(d.rows, []string{c.Key, strconv.FormatInt(c.Value, 10), strconv.FormatInt(c.Counter, 10), strconv.Itoa(c.Contributors), expires})
	}
	return d
}
