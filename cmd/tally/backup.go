package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
	"tally/fsm"
	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
)

func (p *program) backupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backup FILE",
		Short: "Write a backup of the cluster to a file, or check a backup or an archive",
		Long: `Write one consistent copy of all counters to a file. It contains every change that was acknowledged
before the command was started. Any node can be called, and the cluster continues to work.

The file appears under its name only when it is complete. With "-" it is written to standard output; a
program that reads it there must check the exit code. If FILE contains a backup of another cluster, that
backup is kept under another name.

--check verifies a backup file, or the archive of a continuous backup ("tally serve --backup-to"). It replays
the whole archive, and prints the times that can be restored. It fails if an object is corrupt, or if there is
a gap. With --max-age, it also fails if uploads have stopped. The age of a backup file is measured from the
last write in it.`,
		Example: `  tally backup tally.backup
  tally backup --check tally.backup
  tally backup --check /mnt/archive --max-age 2h

  # Without a quorum: save the data of one node
  tally -e 10.0.0.1:8101 backup --stale stale.backup

  # To another machine, under a new name, so that a failure does not replace the last backup
  tally backup - | ssh backup@10.0.0.9 'cat > tally-$(date +%s).backup'`,
		Args: arguments(1, 1, "FILE"),
	}
	stale := c.Flags().Bool("stale", false, "back up the data of one node, which needs no quorum; recent writes may be missing")
	check := c.Flags().Bool("check", false, "read the file, verify all of it, and say what it contains; needs no cluster, but as much memory as a node")
	keep := c.Flags().Int("keep", 1, "`number` of backups to keep; the earlier ones become FILE.1, FILE.2 and so on")
	maxAge := c.Flags().Duration("max-age", 0, "with --check: fail if the backup or the archive is older than this, such as 2h")
	from := p.sourceFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := exclusive(c, "stale", "check"); err != nil {
			return err
		}
		switch {
		case *keep < 1 || *keep > keepMax:
			return usagef("--keep %d is out of range; use 1 to %d", *keep, keepMax)
		case *keep > 1 && (*check || args[0] == "-"):
			return usagef("--keep is for writing a file; leave it out when you check a backup or write to standard output")
		case c.Flags().Changed("max-age") && (!*check || *maxAge <= 0):
			return usagef("--max-age needs --check and a positive duration, such as 2h")
		case *check && archive.IsArchive(args[0]):
			return from.check(c.Context(), args[0], *maxAge)
		case *check:
			return p.checkBackup(c.Context(), args[0], *maxAge)
		case objstore.IsURL(args[0]):
			return usagef("this command writes a file; to keep an archive in a bucket, start the nodes with --backup-to")
		}
		if err := p.checkOneCluster(c.Context()); err != nil {
			return err
		}
		return p.with(func(calls *client.Client) error {
			write := calls.Backup
			if *stale {
				write = calls.BackupStale
			}
			err := p.writeBackup(c.Context(), args[0], *keep, write)
			if !*stale && (errors.Is(err, counter.NoLeader) || errors.Is(err, client.ErrUnreachable)) {
				err = fmt.Errorf("%w\nIf the cluster has no quorum, use --stale to save the data of one node", err)
			}
			if errors.Is(err, io.ErrUnexpectedEOF) {
				err = fmt.Errorf("%w\nThe node has stopped, or the connection was interrupted. Repeat the command", err)
			}
			return err
		})
	}
	return c
}

// writeBackup writes a backup to a file, or to standard output.
func (p *program) writeBackup(ctx context.Context, name string, keep int, write func(context.Context, io.Writer) error) error {
	if name == "-" {
		if isTerminal(p.Stdout) {
			return usagef("a backup is not text; write it to a file, or pipe it to another program")
		}
		return write(ctx, p.Stdout)
	}
	return replaceFile(name, func(file io.Writer) error { return write(ctx, file) }, func(written string) error {
		if err := p.keepOtherCluster(name, written); err != nil {
			return err
		}
		return rotate(name, keep)
	})
}

// keepMax is the largest --keep.
const keepMax = 1000

// rotate makes room for a new file: name becomes name.1, that becomes name.2, and so on.
func rotate(name string, keep int) error {
	names := []string{name}
	for len(names) < keep {
		if _, err := os.Lstat(names[len(names)-1]); err != nil {
			break // older files need not move
		}
		names = append(names, fmt.Sprintf("%s.%d", name, len(names)))
	}
	for i := len(names) - 1; i > 0; i-- {
		if err := os.Rename(names[i-1], names[i]); err != nil {
			return err
		}
	}
	return nil
}

// keepOtherCluster renames the file if it has a backup of another cluster than the new one. Nodes
// that have lost their disks begin an empty cluster, whose backup must not replace the only good one.
func (p *program) keepOtherCluster(name, written string) error {
	oldID, revision := identifyBackup(name)
	if newID, _ := identifyBackup(written); oldID == "" || oldID == newID {
		return nil
	}
	kept := fmt.Sprintf("%s.%s-%d", name, url.PathEscape(oldID), revision)
	if err := os.Rename(name, kept); err != nil {
		return err
	}
	fmt.Fprintf(p.Stderr, "warning: %s had a backup of another cluster, which is now %s; if the running cluster has lost its data and started again empty, restore that file\n", name, kept)
	return nil
}

// identifyBackup returns the cluster and the revision of a backup file, or "" for any other file.
func identifyBackup(name string) (clusterID string, revision uint64) {
	file, err := os.Open(name)
	if err != nil {
		return "", 0
	}
	defer func() { _ = file.Close() }() // it was only read
	if clusterID, revision, err = fsm.Identify(file); err != nil {
		return "", 0
	}
	return clusterID, revision
}

// createFile creates or replaces a file atomically and durably. Only the owner can read it. If
// write fails, an existing file is unchanged.
func createFile(name string, write func(io.Writer) error) error {
	return replaceFile(name, write, func(string) error { return nil })
}

// replaceFile is createFile. It calls prepare with the complete new file, before that gets its name.
func replaceFile(name string, write func(io.Writer) error, prepare func(written string) error) (err error) {
	if info, err := os.Lstat(name); err == nil && !info.Mode().IsRegular() {
		return usagef("%s exists and is not a file; choose another name, or - for standard output", name)
	}
	dir := filepath.Dir(name)
	file, err := os.CreateTemp(dir, "."+filepath.Base(name)+".*.tmp") // with permissions 0600
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(file.Name()))
		}
	}()
	if err = errors.Join(write(file), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := prepare(file.Name()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), name); err != nil {
		return err
	}
	return syncDirectory(dir)
}

// syncDirectory makes the names in a directory durable. It does nothing if the user may not read
// the directory, because a sync is impossible then.
func syncDirectory(path string) error {
	dir, err := os.Open(path)
	if errors.Is(err, os.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// openBackup opens a file, or standard input for "-". Reads from standard input fail when ctx ends.
// As in readAll, a goroutine may then wait for input as long as the process lives.
func (p *program) openBackup(ctx context.Context, name string) (io.ReadCloser, error) {
	if name != "-" {
		return os.Open(name)
	}
	reader, writer := io.Pipe()
	context.AfterFunc(ctx, func() { writer.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(writer, p.Stdin)
		writer.CloseWithError(err)
	}()
	return reader, nil
}

func (p *program) checkBackup(ctx context.Context, name string, maxAge time.Duration) error {
	file, err := p.openBackup(ctx, name)
	if err != nil {
		return err
	}
	counted := &countingReader{ReadCloser: file}
	machine := fsm.NewMachine(fsm.Config{})
	if err := errors.Join(machine.Restore(counted), file.Close()); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err := p.print(contentsDocument(machine.Contents(), counted.bytes)); err != nil {
		return err
	}
	return checkAge(name, time.UnixMilli(machine.TimeMs()), time.Now(), maxAge)
}

type countingReader struct {
	io.ReadCloser
	bytes int64
}

// Read implements io.Reader.
func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.bytes += int64(n)
	return n, err
}

// contents is what a backup contains, in JSON.
type contents struct {
	ClusterID       string    `json:"clusterId"`
	Time            time.Time `json:"time"`
	Revision        uint64    `json:"revision"`
	Groups          int       `json:"groups"`
	Counters        int       `json:"counters"`
	Holds           int       `json:"holds"`
	Contributions   int       `json:"contributions"`
	Rankings        int       `json:"rankings"`
	OnceIDs         int       `json:"onceIds"`
	IdempotencyKeys int       `json:"idempotencyKeys"`
	Level           fsm.Level `json:"level"`
	Bytes           int64     `json:"bytes,omitempty"` // of the file
}

func contentsDocument(c fsm.Contents, bytes int64) document {
	value := newContents(c)
	value.Bytes = bytes
	rows := append(value.rows(), []string{"bytes", strconv.FormatInt(bytes, 10)})
	return document{value: value, header: contentsHeader, rows: append(rows, value.lastRows()...)}
}

// contentsHeader is the table header for contents.rows.
var contentsHeader = []string{"CONTENT", ""}

func newContents(c fsm.Contents) contents {
	return contents{
		ClusterID: c.ClusterID, Time: time.UnixMilli(c.TimeMs).UTC(), Revision: c.Index,
		Groups: c.Groups, Counters: c.Counters, Holds: c.Holds, IdempotencyKeys: c.Keys, Level: c.Level,
		Contributions: c.Contributions, Rankings: c.Rankings, OnceIDs: c.IDs,
	}
}

func (c contents) rows() [][]string {
	return [][]string{
		{"cluster", c.ClusterID},
		{"last change", c.Time.Format(time.RFC3339Nano)},
		{"revision", strconv.FormatUint(c.Revision, 10)},
		{"groups", strconv.Itoa(c.Groups)},
		{"counters", strconv.Itoa(c.Counters)},
		{"holds", strconv.Itoa(c.Holds)},
		{"idempotency keys", strconv.Itoa(c.IdempotencyKeys)},
		{"cluster level", strconv.Itoa(int(c.Level))},
	}
}

// lastRows come after all other rows of a command, so that those keep their line numbers for scripts.
func (c contents) lastRows() [][]string {
	return [][]string{{"contributions", strconv.Itoa(c.Contributions)}, {"rankings", strconv.Itoa(c.Rankings)}, {"IDs of once", strconv.Itoa(c.OnceIDs)}}
}
