package main

import (
	"errors"
	"fmt"
	"math/big"
	"strconv"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
)

const rankColumns = `Equal values share a rank, and the entry that reached the value first is listed first. The output has one
line per entry: rank, name, and value. With --watch, each update ends with an empty line in the plain format,
and is a single line in the json format.`

func (p *program) contributorsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "contributors GROUP KEY",
		Short: "Rank the users who have contributed to a counter",
		Long:  "Show a page of the users who have contributed to a counter, the greatest contribution first.\n\n" + rankColumns,
		Example: `  tally contributors room gifts
  tally contributors room gifts --around ann --limit 5
  tally contributors room gifts --watch`,
		Args:              arguments(2, 2, "GROUP KEY"),
		ValidArgsFunction: p.completeGroupAndKeys,
	}
	flags := newRankFlags(c, "user")
	c.RunE = func(c *cobra.Command, args []string) error {
		return p.showRanks(c, flags, counter.Name{Group: args[0], Key: args[1]}, "")
	}
	return c
}

func (p *program) rankingCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "ranking NAME",
		Short: "Show a ranking of groups",
		Long:  "Show a page of a ranking of groups, the greatest value first. \"tally rankings declare\" makes a ranking.\n\n" + rankColumns,
		Example: `  tally ranking busiest
  tally ranking busiest --around live:chess --limit 5
  tally ranking comments --prefix comment:42:
  tally ranking busiest --watch -o json`,
		Args:              arguments(1, 1, "NAME"),
		ValidArgsFunction: p.completeRankings,
	}
	flags := newRankFlags(c, "group")
	c.Flags().StringVar(&flags.query.Prefix, "prefix", "", "the `parent` to show, such as comment:42: if the ranking was declared with comment:*:")
	c.RunE = func(c *cobra.Command, args []string) error { return p.showRanks(c, flags, counter.Name{}, args[0]) }
	return c
}

// rankFlags select a page of either ranking.
type rankFlags struct {
	entry        string // "user" or "group"
	query        counter.RankQuery
	order        string
	stale, watch bool
	count        int
}

func newRankFlags(c *cobra.Command, entry string) *rankFlags {
	f := &rankFlags{entry: entry}
	c.Flags().IntVar(&f.query.Limit, "limit", 10, "maximum `number` of entries, up to 1000")
	c.Flags().StringVar(&f.order, "order", "desc", "`desc` for the greatest value first, or asc")
	c.Flags().StringVar(&f.query.Around, "around", "", "show this `"+entry+"` with its neighbours")
	c.Flags().StringVar(&f.query.After, "cursor", "", "continue with this `cursor`, which is \"next\" in the previous page")
	c.Flags().BoolVar(&f.stale, "stale", false, "read the data of one node, which is faster but may be out of date")
	c.Flags().BoolVar(&f.watch, "watch", false, "show the first entries again whenever they change, until Ctrl-C")
	c.Flags().IntVar(&f.count, "count", 0, "with --watch, exit after this `number` of updates (default: never)")
	return f
}

func (f *rankFlags) check(c *cobra.Command) error {
	f.query.Ascending = f.order == "asc"
	switch {
	case !f.query.Ascending && f.order != "desc":
		return usagef("--order must be asc or desc")
	case f.query.Limit < 1 || f.query.Limit > counter.RankEntriesMax:
		return usagef("--limit must be between 1 and %d", counter.RankEntriesMax)
	case f.count < 0 || f.count > 0 && !f.watch:
		return usagef("--count needs --watch, and must not be negative")
	case c.Flags().Changed("around") && f.query.Around == "": // perhaps an unset shell variable
		return usagef("--around is empty; name a %s, or leave the flag out", f.entry)
	case c.Flags().Changed("prefix") && f.query.Prefix == "":
		return usagef("--prefix is empty; name a parent, or leave the flag out")
	}
	for _, pair := range [][2]string{{"around", "cursor"}, {"watch", "around"}, {"watch", "cursor"}, {"watch", "stale"}} {
		if err := exclusive(c, pair[0], pair[1]); err != nil {
			return err
		}
	}
	return nil
}

// showRanks prints the contributors of a counter, or the ranking of groups with a name.
func (p *program) showRanks(c *cobra.Command, f *rankFlags, of counter.Name, name string) error {
	if err := f.check(c); err != nil {
		return err
	}
	return p.with(func(calls *client.Client) (err error) {
		ctx := c.Context()
		var page counter.RankPage
		switch users := f.entry == "user"; {
		case users && f.stale:
			page, err = calls.ContributorsStale(ctx, of.Group, of.Key, f.query)
		case users:
			page, err = calls.Contributors(ctx, of.Group, of.Key, f.query)
		case f.stale:
			page, err = calls.RankingStale(ctx, name, f.query)
		default:
			page, err = calls.Ranking(ctx, name, f.query)
		}
		// A watch retries forever, so it also begins with a read, which reports wrong endpoints. It
		// may be allowed although the read is not, and it waits for a ranking that is being built.
		if f.watch && (errors.Is(err, counter.Forbidden) || errors.Is(err, counter.RankingNotReady) || ctx.Err() != nil) {
			err = nil
		}
		output := func(page *counter.RankPage) document { return rankDocument(page, of) }
		switch {
		case err != nil:
			return err
		case !f.watch:
			return p.print(output(&page))
		case f.entry == "user":
			return showUpdates(ctx, p, calls.WatchContributors(ctx, of.Group, of.Key, f.query), f.count, output)
		}
		return showUpdates(ctx, p, calls.WatchRanking(ctx, name, f.query), f.count, output)
	})
}

// rankDocument returns the output for a page. of is the counter if the page has contributors.
func rankDocument(page *counter.RankPage, of counter.Name) document {
	type entry struct {
		Group string `json:"group,omitempty"`
		User  string `json:"user,omitempty"`
		Value int64  `json:"value"`
		Rank  int    `json:"rank"`
	}
	value := struct {
		Name     string   `json:"name,omitempty"`
		Prefix   *string  `json:"prefix,omitempty"`
		Group    string   `json:"group,omitempty"`
		Key      string   `json:"key"`
		Revision uint64   `json:"revision"`
		Count    int      `json:"count"`
		Sum      *big.Int `json:"sum,omitempty"`
		Entries  []entry  `json:"entries"`
		Next     string   `json:"next,omitempty"`
	}{Group: of.Group, Key: of.Key, Revision: page.Revision, Count: page.Count, Sum: page.Sum, Entries: []entry{}, Next: page.Cursor}
	d := document{header: []string{"RANK", "USER", "VALUE"}, note: fmt.Sprintf("%d of %d at revision %d.", len(page.Entries), page.Count, page.Revision)}
	if r := &page.Ranking; r.Name != "" {
		value.Name, value.Prefix, value.Key = r.Name, &r.Prefix, r.Key
		d.header[1] = "GROUP"
	}
	if page.Sum != nil {
		d.note += fmt.Sprintf(" The sum of all is %d.", page.Sum)
	}
	if page.More {
		d.note += " For the next page: --cursor=" + page.Cursor
	}
	for _, e := range page.Entries {
		one := entry{User: e.ID, Value: e.Value, Rank: e.Rank}
		if value.Name != "" {
			one.Group, one.User = e.ID, ""
		}
		value.Entries = append(value.Entries, one)
		d.rows = append(d.rows, []string{strconv.Itoa(e.Rank), e.ID, strconv.FormatInt(e.Value, 10)})
	}
	d.value = value
	return d
}

func (p *program) rankingsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "rankings",
		Short: "List, declare or delete rankings of groups",
		Long: `List the rankings of groups, one per line: name, prefix, key, number of groups, and whether the node
that answers has finished building it.`,
		Example: `  tally rankings
  tally rankings declare busiest --prefix live: --key viewers`,
		Args: arguments(0, 0, "[declare|delete]"),
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return p.with(func(calls *client.Client) error {
			list, err := calls.Rankings(c.Context())
			if err != nil {
				return err
			}
			type element struct {
				declaration
				Ready bool `json:"ready"`
				Count int  `json:"count"`
			}
			elements := []element{}
			d := document{header: []string{"NAME", "PREFIX", "KEY", "GROUPS", "READY"}}
			for _, r := range list {
				elements = append(elements, element{declaration(r.Ranking), r.Ready, r.Count})
				d.rows = append(d.rows, []string{r.Name, r.Prefix, r.Key, strconv.Itoa(r.Count), strconv.FormatBool(r.Ready)})
			}
			if len(list) == 0 {
				d.note = "There are no rankings."
			}
			d.value = map[string]any{"rankings": elements}
			return p.print(d)
		})
	}
	c.AddCommand(p.declareRankingCommand(), p.deleteRankingCommand())
	return c
}

// declaration is a counter.Ranking in JSON.
type declaration struct {
	Name   string `json:"name"`
	Prefix string `json:"prefix"`
	Key    string `json:"key"`
}

func (p *program) declareRankingCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "declare NAME --prefix TEXT --key KEY",
		Short: "Rank the groups with a prefix by one of their counters",
		Long: `Rank the groups with a prefix by one of their counters. A ranking with the same name is replaced.

A prefix that ends with * and a separator ranks each parent separately, such as the comments of each
thread. "tally ranking --prefix" then shows one parent.`,
		Example: `  tally rankings declare busiest --prefix live: --key viewers
  tally rankings declare comments --prefix 'comment:*:' --key score`,
		Args:              arguments(1, 1, "NAME --prefix TEXT --key KEY"),
		ValidArgsFunction: p.completeRankings,
	}
	var r counter.Ranking
	c.Flags().StringVar(&r.Prefix, "prefix", "", "rank the groups that begin with this `text`; \"\" for every group")
	c.Flags().StringVar(&r.Key, "key", "", "the `counter` by which they are ranked")
	c.RunE = func(c *cobra.Command, args []string) error {
		if r.Name = args[0]; !c.Flags().Changed("prefix") || r.Key == "" {
			return usagef("a ranking needs --prefix and --key; --prefix \"\" ranks every group")
		}
		return p.with(func(calls *client.Client) error {
			if err := calls.DeclareRanking(c.Context(), r); err != nil {
				return err
			}
			return p.print(document{value: declaration(r), header: []string{"NAME", "PREFIX", "KEY"}, rows: [][]string{{r.Name, r.Prefix, r.Key}}})
		})
	}
	return c
}

func (p *program) deleteRankingCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Short:             "Delete a ranking, but not its counters",
		Example:           "  tally rankings delete busiest",
		Args:              arguments(1, 1, "NAME"),
		ValidArgsFunction: p.completeRankings,
		RunE: func(c *cobra.Command, args []string) error {
			return p.with(func(calls *client.Client) error {
				if err := calls.DeleteRanking(c.Context(), args[0]); err != nil {
					return err
				}
				return p.print(document{value: map[string]string{"name": args[0]}, header: []string{"DELETED"}, rows: [][]string{args}})
			})
		},
	}
}
