package main

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/cmd/tally/internal/bulk"
	"tally/counter"
	"tally/internal/backup/archive"
)

func (p *program) exportCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "export [FILE]",
		Short: "Write counters and contributions as CSV or JSON Lines",
		Long: `Write counters with their values and expiry times, as of one revision, to a file or to standard output.
"tally import" reads them back exactly. In CSV, an apostrophe keeps names such as =1+1 or 007, and values
of more than 15 digits, as text in a spreadsheet.

--prefix is plain text, so season:7 also selects season:70.

With --contributions, each counter is followed by a row for each user, in the order of its ranking.
An export leaves out holds, rankings of groups, revisions and idempotency keys. The value of a counter
is written as if its holds were released. It includes its contributions, but those that expire only with
--contributions. For a complete copy, use "tally backup".

With -o json, the rows are JSON Lines, and the summary is an object with the field revision. The summary
goes to standard output if the rows go to a FILE, and otherwise to the first line of standard error.

The command downloads a backup, so it needs the role admin, and as much memory as a node.

With --from, it needs no cluster. --until then selects an earlier state. --deleted selects the groups that
were deleted, each as it was at that moment and with its contributions, for "tally import --merge".`,
		Example: `  tally export counters.csv
  tally export --contributions --prefix season:07 standings.csv
  tally export --prefix room: --format jsonl | gzip > rooms.jsonl.gz
  tally export --from /mnt/archive --until 81233 --prefix post: --contributions posts.csv
  tally export --from /mnt/archive --deleted 81234-81290 --prefix post: posts.csv`,
		Args: arguments(0, 1, "[FILE]"),
	}
	prefix := c.Flags().String("prefix", "", "only groups whose IDs begin with `text`")
	users := c.Flags().Bool("contributions", false, "also write each user's contributions, with an additional column named user")
	format := c.Flags().String("format", "", "`csv` or jsonl (default: jsonl if FILE ends with .jsonl, .ndjson or .json, otherwise csv)")
	location := c.Flags().String("from", "", "read this `archive` or backup file instead of the cluster")
	deleted := c.Flags().String("deleted", "", "with an archive: export the groups that were deleted at these `revisions`, such as 81234 or 81234-81290")
	from := p.sourceFlags(c).withUntil(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name := append(args, "-")[0]
		as, err := p.exportFormat(*format, name)
		if err != nil {
			return err
		}
		var export *bulk.Export
		switch {
		case c.Flags().Changed("deleted") && (*location == "" || c.Flags().Changed("until")):
			err = usagef("--deleted needs --from with an archive, and takes no --until")
		case c.Flags().Changed("deleted"):
			export, err = exportDeleted(c.Context(), from, *location, *prefix, *deleted)
		case *location != "":
			export, err = exportFrom(c.Context(), from, *location, *prefix, *users)
		case c.Flags().Changed("from") || c.Flags().Changed("until"):
			err = usagef("set --from to an archive or a backup file; a running cluster has only its current state")
		default:
			export, err = p.exportCluster(c.Context(), *prefix, *users)
		}
		if err != nil {
			return err
		}
		if name == "-" {
			err = export.Write(p.Stdout, as)
		} else {
			err = createFile(name, func(file io.Writer) error { return export.Write(file, as) })
		}
		if err == nil {
			err = p.describeExport(export, name)
		}
		if err == nil {
			p.noteOmissions(export, *prefix)
		}
		return err
	}
	return c
}

func (p *program) exportCluster(ctx context.Context, prefix string, users bool) (export *bulk.Export, err error) {
	if err := p.checkOneCluster(ctx); err != nil {
		return nil, err
	}
	err = p.with(func(calls *client.Client) (err error) {
		export, err = bulk.ReadBackup(ctx, calls.Backup, prefix, users)
		return err
	})
	if errors.Is(err, counter.Forbidden) {
		err = fmt.Errorf("%w\nAn export reads a backup, so that all counters are from the same point in time", err)
	}
	return export, err
}

func exportFrom(ctx context.Context, from *source, location, prefix string, users bool) (*bulk.Export, error) {
	backup, err := from.open(ctx, location)
	if err != nil {
		return nil, err
	}
	export, err := bulk.ReadBackupAt(ctx, backup, from.expiryTime(), prefix, users)
	if err = errors.Join(err, backup.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", location, err)
	}
	return export, nil
}

func exportDeleted(ctx context.Context, from *source, location, prefix, revisions string) (*bulk.Export, error) {
	first, last, err := parseRevisions(revisions)
	if err != nil {
		return nil, err
	}
	if !archive.IsArchive(location) {
		return nil, usagef("--deleted needs an archive, and %s is not one; set --from to the nodes' --backup-to location", location)
	}
	store, err := from.store(location)
	if err != nil {
		return nil, err
	}
	shown := newProgress(from.program.Stderr)
	defer shown.clear()
	deleted := bulk.Deleted{Prefix: prefix}
	if err := archive.Observe(ctx, store, first, last, deleted.Observe, downloadProgress(shown)); err != nil {
		return nil, fmt.Errorf("%s: %w", location, err)
	}
	export, err := deleted.Export()
	if err == nil && len(export.Rows) == 0 {
		err = fmt.Errorf("no group that begins with %q was deleted at %s; take the revisions from the audit log or the change feed; "+
			"if only some counters of a group were deleted, replace --deleted with --contributions --until %d, and keep only their rows", prefix, revisions, first-1)
	}
	return export, err
}

// parseRevisions reads FIRST-LAST, or one revision.
func parseRevisions(text string) (first, last uint64, _ error) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseUint(from, 10, 64)
	last, lastErr := strconv.ParseUint(to, 10, 64)
	if firstErr != nil || lastErr != nil || first == 0 || first > last {
		return 0, 0, usagef("--deleted %q is not valid; write a revision, or the first and the last, such as 81234-81290", text)
	}
	return first, last, nil
}

func (p *program) exportFormat(flag, name string) (bulk.Format, error) {
	switch format := bulk.Format(strings.ToLower(flag)); {
	case format == bulk.CSV, format == bulk.JSONLines:
		return format, nil
	case format != "":
		return "", usagef("unknown format %q; use csv or jsonl", flag)
	case slices.Contains([]string{".xlsx", ".xls", ".ods"}, strings.ToLower(filepath.Ext(name))):
		return "", usagef("an export is not a workbook; write a .csv file, which spreadsheets can open")
	case p.settings.Output == formJSON, slices.Contains([]string{".jsonl", ".ndjson", ".json"}, strings.ToLower(filepath.Ext(name))):
		return bulk.JSONLines, nil
	}
	return bulk.CSV, nil
}

// describeExport reports the revision and the size of an export that was written to the file name.
func (p *program) describeExport(e *bulk.Export, name string) error {
	size, contributions := e.Size(), ""
	summary := struct {
		Revision      uint64 `json:"revision"`
		Counters      int    `json:"counters"`
		Groups        int    `json:"groups"`
		Contributions int    `json:"contributions"`
	}{e.Cluster.Index, size.Counters, size.Groups, size.Contributions}
	switch form := p.settings.Output; {
	case name != "-" && (form == formJSON || form == formYAML):
		return p.print(document{value: summary})
	case form == formJSON: // standard output has the rows
		return json.MarshalEncode(jsontext.NewEncoder(p.Stderr), summary)
	case e.Users:
		contributions = fmt.Sprintf(", contributions %d", size.Contributions)
	}
	fmt.Fprintf(p.Stderr, "exported as of revision %d: counters %d, groups %d%s\n", e.Cluster.Index, size.Counters, size.Groups, contributions)
	return nil
}

func (p *program) noteOmissions(e *bulk.Export, prefix string) {
	c := e.Cluster
	if prefix != "" && len(e.Rows) == 0 {
		fmt.Fprintf(p.Stderr, "note: no group begins with %q\n", prefix)
	}
	if !e.Users && e.Contributions > 0 {
		fmt.Fprintf(p.Stderr, "note: the export leaves out contributions (%d); --contributions writes them; without it, values do not include those that expire\n", e.Contributions)
	}
	if e.Holds > 0 {
		fmt.Fprintf(p.Stderr, "note: the export leaves out holds (%d), and writes each value as if they were released; tally backup keeps them\n", e.Holds)
	}
	if prefix == "" && c.Rankings > 0 {
		fmt.Fprintf(p.Stderr, "note: the export leaves out rankings of groups (%d); tally backup keeps them\n", c.Rankings)
	}
}
