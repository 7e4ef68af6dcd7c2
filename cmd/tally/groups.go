package main

import (
	"strconv"

	"github.com/spf13/cobra"

	"tally/client"
)

func (p *program) groupsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "groups",
		Short: "List groups that have counters",
		Long: `List groups that have counters, sorted by ID. If nodes require tokens, the role must be service or admin.

With --counters, the output has one line per counter: group, counter, value, and the revision at which the
group last changed.`,
		Example: `  tally groups
  tally groups --prefix room: --limit 20
  tally groups --prefix room: --counters
  tally groups | cut -f 1`,
		Args: arguments(0, 0, "[flags]"),
	}
	prefix := c.Flags().String("prefix", "", "only groups whose IDs begin with `text`")
	limit := c.Flags().Int("limit", 0, "maximum `number` of groups (default: all)")
	withCounters := c.Flags().Bool("counters", false, "show the counters of each group")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *limit < 0 {
			return usagef("--limit must not be negative")
		}
		return p.with(func(calls *client.Client) error {
			type element struct {
				Group       string           `json:"group"`
				Size        int              `json:"size"`
				ModRevision uint64           `json:"modRevision"`
				Counters    map[string]int64 `json:"counters,omitempty"`
				Expires     times            `json:"expires,omitempty"`
			}
			elements := []element{}
			d := document{header: []string{"GROUP", "COUNTERS", "CHANGED AT REVISION"}}
			var options []client.GroupsOption
			if *withCounters {
				d.header = []string{"GROUP", "COUNTER", "VALUE", "CHANGED AT REVISION"}
				options = append(options, client.IncludeCounters())
			}
			for group, err := range calls.Groups(c.Context(), *prefix, options...) {
				if err != nil {
					return err
				}
				if *limit > 0 && len(elements) == *limit {
					d.note = "There are more groups than --limit."
					break
				}
				one := element{Group: group.Group, Size: group.Size, ModRevision: group.ModRevision}
				revision := strconv.FormatUint(group.ModRevision, 10)
				if *withCounters {
					one.Counters, one.Expires = byKey(group.Counters), group.Expires
					for _, c := range group.Counters {
						d.rows = append(d.rows, []string{group.Group, c.Key, strconv.FormatInt(c.Value, 10), revision})
					}
				} else {
					d.rows = append(d.rows, []string{group.Group, strconv.Itoa(group.Size), revision})
				}
				elements = append(elements, one)
			}
			if len(elements) == 0 {
				d.note = "No group has counters."
			}
			d.value = map[string]any{"groups": elements}
			return p.print(d)
		})
	}
	return c
}
