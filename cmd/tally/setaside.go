package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"tally/internal/backup/archive"
	"tally/internal/encoding/hint"
	"tally/internal/replication/storage"
	"tally/server"
)

func (p *program) setAsideCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "set-aside",
		Short: "Move the data of a stopped node aside, before a restore",
		Long: `Move everything in the data directory into a new folder below its folder "old". Nothing is deleted, so the
disk needs room for both the old and the new data. Run the command as root or as the user of the node. If it is
interrupted, the node refuses to start until you have run the command again.

A restore has three steps, and changes no settings:
  1. On every machine, stop the node and run this command.
  2. On one machine, run "tally restore --replace", and start the node if that has succeeded.
  3. On the other machines, run this command with --check, and start the node if that has succeeded.

Until you remove the folder "old", the node does not start an empty cluster. It can still join a cluster, or use
--restore-from.`,
		Example: `  tally set-aside --config /etc/tally/tally.yaml
  tally set-aside --data-dir /var/lib/tally --check`,
		Args: arguments(0, 0, "--config FILE"),
	}
	var config server.Config
	nodeFlags(c, &config)
	check := c.Flags().Bool("check", false, "change nothing, but fail if the data was not set aside, or if the node has entered a cluster since")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := p.readNodeConfig(c, &config); err != nil {
			return err
		}
		if *check {
			return storage.CheckSetAside(config.DataDir)
		}
		if file := c.Flag("config").Value.String(); file != "" && isSameFile(filepath.Dir(file), config.DataDir) {
			return usagef("%s is inside the data directory, so it would be moved too; move it elsewhere first", file)
		}
		if found := findArchive(config.DataDir); found != "" {
			return usagef("the archive %s is inside the data directory, so it would be moved too; move it elsewhere first, and change backup-to in the settings", found)
		}
		folder, err := storage.SetAside(config.DataDir)
		if err != nil {
			return fmt.Errorf("cannot set the data aside: %w", err)
		}
		return p.print(setAsideDocument(config.DataDir, folder))
	}
	return c
}

// findArchive returns the path of an archive among the files that would be moved, or "". It looks at the
// files, because the node's backup-to may be a flag, which this command cannot see.
func findArchive(dataDir string) (found string) {
	if storage.CheckMovable(dataDir) != nil { // a wrong path could have millions of files
		return ""
	}
	_ = fs.WalkDir(os.DirFS(dataDir), ".", func(name string, _ fs.DirEntry, _ error) error { // SetAside reports errors
		if name == "old" {
			return fs.SkipDir
		}
		if archive.IsObject(filepath.Base(name)) {
			found = filepath.Join(dataDir, name, "../..") // above the folder of the series
			return fs.SkipAll
		}
		return nil
	})
	return found
}

func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

func setAsideDocument(dir, folder string) document {
	value := struct {
		DataDir string `json:"dataDir"`
		MovedTo string `json:"movedTo,omitempty"`
	}{dir, folder}
	rows := [][]string{{"data directory", dir}}
	if folder == "" {
		rows = append(rows, []string{"moved", "nothing, because it has no data; if you expected some, check the path and that its disk is mounted"})
	} else { // as rows, because the plain format has no notes
		word := hint.ShellWord(filepath.Clean(dir))
		rows = append(rows, []string{"moved to", folder},
			// Any start of the node makes files with the same names, which "mv -n" would silently keep.
			[]string{"to go back", fmt.Sprintf("stop the node, and run: tally set-aside --data-dir %s && mv -n %s/* %[1]s/", word, hint.ShellWord(folder))},
			[]string{"then", "if a restored cluster has run meanwhile, keep revisions from going back by running this on one node: tally recover --replace --data-dir " + word})
	}
	return document{value: value, header: []string{"SET ASIDE", ""}, rows: rows}
}
