package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"tally/cmd/tally/internal/migrate"
	"tally/counter"
	"tally/server"
)

// chooseNode tells the user which node of a cluster to migrate.
const chooseNode = `In a cluster, migrate only one node. Stop all nodes, run the command with --dry-run for each, and compare the rows
"last entry". Choose the node with the highest term there, or with the highest index if the terms are equal. Another
node may lack acknowledged changes.`

func (p *program) migrateCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "migrate",
		Short: "Convert a data directory of a version before 0.9.0",
		Long: `Convert the data directory of a stopped node, with its counters, revisions and idempotency keys. Run it as the user of
the node. If the command is interrupted, repeat it.

` + chooseNode + `

` + nextSteps + `

The old files move to the directory ` + migrate.OldFilesDir + ` inside the data directory. Delete it when the new cluster works.`,
		Example: `  tally migrate --data-dir /var/lib/tally --dry-run
  tally migrate --data-dir /var/lib/tally
  tally serve --node-id n1 --data-dir /var/lib/tally --join 127.0.0.1:9102,127.0.0.1:9103`,
		Args: arguments(0, 0, "--data-dir DIR"),
	}
	dir := c.Flags().String("data-dir", "", "data `directory` of the node; required")
	var options migrate.Options
	c.Flags().BoolVar(&options.DryRun, "dry-run", false, "check the old data and say what it contains, but convert nothing")
	c.Flags().BoolVar(&options.Force, "force", false, "continue although something answers at the address of another member")
	c.Flags().StringVar(&options.NodeID, "node-id", "", "`ID` of the node in the new cluster (default: its old ID)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *dir == "" {
			return usagef("set --data-dir to the data directory of the node")
		}
		if err := counter.CheckNodeID(options.NodeID); err != nil && options.NodeID != "" {
			return usagef("--node-id: %w", err)
		}
		r, err := migrate.Run(c.Context(), *dir, options)
		switch {
		case err == nil:
			return p.print(migrationDocument(*dir, &r, options.DryRun))
		case errors.Is(err, migrate.ErrNotNeeded):
			return p.print(migrationDocument(*dir, nil, false))
		case errors.Is(err, server.ErrMembersRun):
			err = fmt.Errorf("%w\nStop all nodes first. If one is already migrated, let this one join it with an empty data directory.\nIf these addresses now belong to something other than this cluster's nodes, add --force", err)
		case errors.Is(err, migrate.ErrUnreadable):
			err = fmt.Errorf("%w\nNothing was changed. Keep this directory, and migrate another node of the cluster", err)
		}
		return fmt.Errorf("cannot migrate: %w", err)
	}
	return c
}

// migrationDocument describes the result of migrate. r is nil if there was nothing left to do.
func migrationDocument(dir string, r *server.Recovery, dryRun bool) document {
	var value struct {
		Result    string `json:"result"`
		Node      string `json:"node,omitempty"`
		ClusterID string `json:"clusterId,omitempty"` // hides that of contents
		*contents
		OldClusterID string `json:"oldClusterId,omitempty"`
		LastTerm     uint64 `json:"lastTerm,omitempty"`
		LastEntry    uint64 `json:"lastEntry,omitempty"`
		OldFiles     string `json:"oldFiles,omitempty"`
	}
	d := document{value: &value, header: contentsHeader}
	switch {
	case r == nil:
		value.Result = "the directory already has the current format"
	case dryRun:
		value.Result, d.note = "can be migrated; nothing was changed", chooseNode
	default:
		value.Result = "migrated"
	}
	d.rows = [][]string{{"result", value.Result}}
	if r != nil {
		c := newContents(r.Contents)
		value.Node, value.contents = r.NodeID, &c
		value.OldClusterID, value.LastTerm, value.LastEntry = r.Survivor.ClusterID, r.Survivor.LastTerm, r.Survivor.LastIndex
		rows := c.rows()
		if dryRun {
			rows = rows[1:] // there is no new cluster yet
		} else {
			value.ClusterID = c.ClusterID
		}
		d.rows = append(append(d.rows, []string{"node", r.NodeID}), rows...)
		d.rows = append(d.rows,
			[]string{"old cluster", value.OldClusterID},
			[]string{"last entry", fmt.Sprintf("term %d, index %d", value.LastTerm, value.LastEntry)})
	}
	kept := filepath.Join(dir, migrate.OldFilesDir)
	if _, err := os.Stat(kept); err == nil {
		value.OldFiles = kept
		if r == nil { // perhaps an interrupted migration has just been completed
			d.note = "If the node has not run since its migration, continue as tally migrate --help says."
		}
		d.rows = append(d.rows, []string{"old files", "are in " + kept + "; delete it when the new cluster works"})
	}
	if r != nil && !dryRun { // as rows, because the plain format has no notes
		for step := range strings.SplitSeq(nextSteps, "\n") {
			d.rows = append(d.rows, []string{"next", step})
		}
	}
	return d
}
