package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"tally/counter"
	"tally/server"
)

// nextSteps tells the user how to proceed after restore, recover or migrate. Each line is complete.
const nextSteps = `The result is a new cluster that has only this node.
If it takes the place of the old one, stop each of the other nodes and run "tally set-aside --data-dir DIR" with its data directory, unless you have done that already.
Then start this node, and then the others, all with the settings that they had.
To listen on an address other than loopback, a node needs TLS and tokens, or --insecure.`

func (p *program) restoreCommand() *cobra.Command {
	config := server.Default()
	c := &cobra.Command{
		Use:   "restore FILE|ARCHIVE",
		Short: "Create the data directory of a new cluster from a backup or an archive",
		Long: `Create the data directory of a node with the content of a backup. The node must be stopped, and have no data.
If it has data, first run "tally set-aside".

` + purposeHelp + `
--replace needs no ID if the data that is set aside in the directory shows which cluster is meant.

An archive is the nodes' --backup-to location. Its newest state is restored, unless --until selects an earlier point in time.
Each cluster writes to its own folder in the archive, called a series. If there are several, add /SERIES to the location.
"tally backup --check" lists the series, and the times that can be restored.

If "tally check" reports that log time is ahead of the clocks, --reset-time starts the new cluster at this machine's time, so check
its clock first. Counters, holds and contributions then expire when they would have in the old cluster. Read docs/operating/backup.md#a-clock-was-ahead.

` + nextSteps + `

Run it as the user of the node. With "-" the backup is read from standard input.`,
		Example: `  tally restore tally.backup --replace --config /etc/tally/tally.yaml

  # On a new disk
  tally restore tally.backup --replace=5f3a9c1e --node-id n1 --data-dir /var/lib/tally

  # A copy of the state before a mistake
  tally restore /mnt/archive --copy --until 2030-01-01T14:02:00Z --node-id n1 --data-dir new1

  # After a clock was ahead
  tally restore tally.backup --replace --reset-time --config /etc/tally/tally.yaml`,
		Args: purposeArguments(1, "FILE|ARCHIVE --replace[=ID]|--copy --data-dir DIR"),
	}
	nodeFlags(c, &config)
	flags := addPurposeFlags(c)
	from := p.sourceFlags(c).withUntil(c)
	c.Flags().StringVar(&config.NodeID, "node-id", config.NodeID, "`ID` of the node")
	c.Flags().StringVar((*string)(&config.LogStore), "log-store", string(config.LogStore), "format of the node's Raft log on disk: wal or boltdb, as for tally serve")
	reset := c.Flags().Bool("reset-time", false, "set log time (the cluster's own clock) back to this machine's time, after a node's clock was ahead")
	keepDeadlines := c.Flags().Bool("keep-deadlines", false, "with --reset-time: leave all expiry times unchanged, so anything that got its TTL while the clock was ahead expires that much later")
	c.RunE = func(c *cobra.Command, args []string) error {
		if *keepDeadlines && !*reset {
			return usagef("--keep-deadlines needs --reset-time; other restores always keep the deadlines")
		}
		if err := p.readNodeConfig(c, &config); err != nil {
			return err
		}
		if c.Flag("config").Value.String() != "" {
			from.config = config
		}
		if err := counter.CheckNodeID(config.NodeID); err != nil {
			return usagef("--node-id: %w", err)
		}
		if err := config.LogStore.Check(); err != nil {
			return usageError{err}
		}
		purpose, err := flags.read(config)
		if err != nil {
			return err
		}
		file, err := from.open(c.Context(), args[0])
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }() // it was only read
		backup, notes := file, []string(nil)
		if *reset {
			if backup, notes, err = resetTime(file, *keepDeadlines); err != nil {
				return fmt.Errorf("cannot restore %s: %w", args[0], err)
			}
			defer func() { _ = backup.Close() }() // a pipe cannot fail to close
		}
		restored, err := server.Restore(backup, config.DataDir, config.NodeID, config.LogStore, purpose)
		if err != nil {
			return cmp.Or(explainPurpose(c, args, err), fmt.Errorf("cannot restore %s: %w", args[0], err))
		}
		for _, note := range notes {
			fmt.Fprintln(p.Stderr, note)
		}
		p.warnOfFutureTime(restored.Contents)
		p.warnOfSparedSource(restored, config.DataDir, withoutPurpose(c, args))
		value := struct {
			contents
			Replaces []string `json:"replaces,omitempty"`
		}{newContents(restored.Contents), restored.Replaces}
		rows := slices.Concat(value.rows(), [][]string{replacesRow(value.Replaces)}, value.lastRows())
		return p.print(document{value: value, header: contentsHeader, rows: rows, note: stepsAfter(value.Replaces)})
	}
	return c
}

func (p *program) recoverCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "recover",
		Short: "Start a new cluster from one node after the quorum is permanently lost",
		Long: `Make a node a new cluster of its own, with everything that is in its data directory. Do this only if so many
voters are permanently lost that the others cannot form a quorum. Writes that this node had not received are lost, and the
command says what it knows about them.

If several nodes are left, run it for each, and compare the rows "last entry". Start only the node with the highest
term there, or with the highest index if the terms are equal.

` + purposeHelp + `
After an earlier restore or recovery, the command may ask for IDs. List the node's own cluster, and each one whose nodes can return.
Stop all nodes first, because --replace is refused while another member can be reached.

If the data is corrupt, the command says what it can keep and what it would drop, and continues only with --force.

` + nextSteps + `

Make sure that the lost nodes stay stopped. A majority of them would accept writes for as long as it cannot reach the new cluster.`,
		Example: `  tally recover --replace --config /etc/tally/tally.yaml

  # On a clone of a node's machine
  tally recover --copy --data-dir /var/lib/tally`,
		Args: purposeArguments(0, "--replace[=ID]|--copy --data-dir DIR"),
	}
	var config server.Config
	nodeFlags(c, &config)
	flags := addPurposeFlags(c)
	force := c.Flags().Bool("force", false, "continue although data is corrupt, or something answers at the address of another member, now or at the node's first start")
	// The history that a recovered node keeps is ordered by log time, which therefore cannot go back.
	reset := c.Flags().Bool("reset-time", false, "refused, with advice")
	c.Flags().Lookup("reset-time").Hidden = true
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *reset {
			return usagef("recover cannot reset the time; recover without --reset-time, start the node, make a backup, and restore that with --reset-time")
		}
		if err := p.readNodeConfig(c, &config); err != nil {
			return err
		}
		purpose, err := flags.read(config)
		if err != nil {
			return err
		}
		r, err := server.Recover(c.Context(), config.DataDir, purpose, *force)
		if errors.Is(err, server.ErrMembersRun) {
			err = fmt.Errorf("%w\nIf a quorum of the voters can run, do not recover: start this node again instead. Otherwise stop the other nodes first.\nIf these addresses now belong to something other than this cluster's nodes, add --force", err)
		}
		if errors.Is(err, server.ErrCorrupt) {
			err = fmt.Errorf("%w\n%s", err, corruptionAdvice(r))
		} else if errors.Is(err, server.ErrDamaged) {
			err = fmt.Errorf("%w\nA node can be replaced only while the cluster has a quorum. Without a quorum, keep this directory: it may be the last copy.\nRecover another node, or restore a backup or the newest snapshots/*/state.bin that is intact", err)
		}
		if err != nil {
			return cmp.Or(explainPurpose(c, nil, err), fmt.Errorf("cannot recover: %w", err))
		}
		p.warnOfFutureTime(r.Contents)
		return p.print(recoveryDocument(r))
	}
	return c
}

// corruptionAdvice says what --force would do with corrupt data.
func corruptionAdvice(r server.Recovery) string {
	lines := append(slices.Clone(r.Corruption),
		fmt.Sprintf("It can keep everything up to its last intact entry: term %d, index %d, %s.", r.Survivor.LastTerm, r.Survivor.LastIndex, lastChange(r)),
		"It would drop "+dropped(r)+".",
		"If a quorum of the voters can run, replace this node instead. If another node has a later entry, recover that one.",
		"Otherwise copy the data directory, and add --force")
	return strings.Join(lines, "\n")
}

// dropped says what a recovery drops because of corruption, or is empty.
func dropped(r server.Recovery) string {
	if r.Survivor.Dropped == "" && len(r.Corruption) > 0 {
		return fmt.Sprintf("the entries after %d, if the corrupt files had any", r.Survivor.LastIndex)
	}
	return r.Survivor.Dropped
}

func lastChange(r server.Recovery) string {
	return newContents(r.Contents).Time.Format("2006-01-02 15:04:05 UTC")
}

func recoveryDocument(r server.Recovery) document {
	value := struct {
		Node string `json:"node"`
		contents
		OldClusterID string            `json:"oldClusterId"`
		Replaces     []string          `json:"replaces,omitempty"`
		LastTerm     uint64            `json:"lastTerm"`
		LastEntry    uint64            `json:"lastEntry"`
		Ahead        map[string]uint64 `json:"ahead"`
		Missing      string            `json:"missing"`
		Dropped      string            `json:"dropped,omitempty"`
		History      string            `json:"history,omitempty"`
	}{r.NodeID, newContents(r.Contents), r.Survivor.ClusterID, r.Replaces, r.Survivor.LastTerm, r.Survivor.LastIndex, r.Survivor.Ahead, missing(r), dropped(r), r.History}
	rows := append([][]string{{"node", r.NodeID}}, value.rows()...)
	rows = append(rows,
		[]string{"old cluster", value.OldClusterID},
		replacesRow(r.Replaces),
		[]string{"last entry", fmt.Sprintf("term %d, index %d", value.LastTerm, value.LastEntry)},
		[]string{"missing", value.Missing})
	if value.Dropped != "" {
		rows = append(rows, []string{"dropped", value.Dropped})
	}
	if value.History != "" {
		rows = append(rows, []string{"history", value.History})
	}
	return document{value: value, header: contentsHeader, rows: append(rows, value.lastRows()...), note: stepsAfter(r.Replaces)}
}

// missing says which changes of the old cluster may be missing.
func missing(r server.Recovery) string {
	text := fmt.Sprintf("changes after %s (log entry %d) that the other members made without %s", lastChange(r), r.Survivor.LastIndex, r.NodeID)
	if r.Survivor.Unusable != "" {
		return text + "; the old cluster had refused this node: " + strings.ReplaceAll(r.Survivor.Unusable, "\n", " ")
	}
	if len(r.Survivor.Ahead) == 0 {
		return "perhaps " + text + "; none are known"
	}
	var ahead []string
	for _, id := range slices.Sorted(maps.Keys(r.Survivor.Ahead)) {
		ahead = append(ahead, fmt.Sprintf("%s had applied entry %d", id, r.Survivor.Ahead[id]))
	}
	return text + ": " + strings.Join(ahead, ", ")
}
