package main

import (
	"context"
	"fmt"
	"strconv"

	"tally/client"
)

// deleteGroups deletes the groups with a prefix, every group if it is "".
func (p *program) deleteGroups(ctx context.Context, prefix string) error {
	return p.with(func(calls *client.Client) (err error) {
		deleted := 0
		if prefix == "" {
			deleted, err = calls.DeleteAllGroups(ctx)
		} else {
			deleted, err = calls.DeleteGroups(ctx, prefix)
		}
		if err != nil {
			return err
		}
		return p.print(document{
			value:  map[string]int{"deletedGroups": deleted},
			header: []string{"DELETED GROUPS"}, rows: [][]string{{strconv.Itoa(deleted)}},
		})
	})
}

// previewDelete prints what deleteGroups would delete now.
func (p *program) previewDelete(ctx context.Context, prefix string) error {
	return p.with(func(calls *client.Client) error {
		result := struct {
			Groups   int    `json:"groups"`
			Counters int    `json:"counters"`
			First    string `json:"first,omitempty"`
			Last     string `json:"last,omitempty"`
			DryRun   bool   `json:"dryRun"`
		}{DryRun: true}
		for group, err := range calls.Groups(ctx, prefix) {
			if err != nil {
				return err
			}
			if result.Groups == 0 {
				result.First = group.Group
			}
			result.Groups, result.Counters, result.Last = result.Groups+1, result.Counters+group.Size, group.Group
		}
		d := document{value: result, header: []string{"WOULD DELETE", ""}}
		d.rows = [][]string{{"groups", strconv.Itoa(result.Groups)}, {"counters", strconv.Itoa(result.Counters)}}
		if result.Groups > 0 {
			d.rows = append(d.rows, []string{"first", result.First}, []string{"last", result.Last})
		}
		fmt.Fprintln(p.Stderr, "note: nothing was changed, because of --dry-run")
		return p.print(d)
	})
}
