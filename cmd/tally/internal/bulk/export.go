package bulk

import (
	"bufio"
	"context"
	"io"
	"math"
	"time"

	"tally/counter"
	"tally/fsm"
)

// Format is the format of an export.
type Format string

// The formats.
const (
	CSV       Format = "csv"
	JSONLines Format = "jsonl"
)

// Export has counters as of one revision. Their values include no temporary amount that an import would
// make permanent: no holds, and contributions with a deadline only if Rows has these too.
type Export struct {
	// Rows are sorted by group and key. The contributions follow their counter, in the order of their
	// ranking.
	Rows []Row
	// Users means that the export has the contributions.
	Users bool
	// Contributions and Holds count those of the exported counters, also if Rows leaves them out.
	Contributions, Holds int
	// Cluster describes the whole state, also outside the prefix.
	Cluster fsm.Contents
}

// Size counts the rows.
func (e *Export) Size() Size { return sizeOf(e.Rows) }

// ReadBackup returns the counters of the groups that begin with prefix, and their contributions if
// users is set. It takes them from a backup, because the pages of a list have different revisions.
func ReadBackup(ctx context.Context, backup func(context.Context, io.Writer) error, prefix string, users bool) (*Export, error) {
	machine, err := restoreBackup(ctx, backup)
	if err != nil {
		return nil, err
	}
	return exportOf(ctx, machine, machine.Contents(), prefix, users)
}

// restoreBackup loads a backup while it is downloaded.
func restoreBackup(ctx context.Context, backup func(context.Context, io.Writer) error) (*fsm.Machine, error) {
	machine := fsm.NewMachine(fsm.Config{})
	reader, writer := io.Pipe()
	restored := make(chan error)
	go func() {
		err := machine.Restore(io.NopCloser(reader))
		reader.CloseWithError(err)
		restored <- err
	}()
	err := backup(ctx, writer)
	writer.CloseWithError(err)
	if restoreErr := <-restored; err == nil {
		err = restoreErr
	}
	return machine, err
}

// ReadBackupAt is like ReadBackup for a backup that is already there. It leaves out what had expired
// at the given time. The zero time means that of the backup's last change.
func ReadBackupAt(ctx context.Context, backup io.Reader, at time.Time, prefix string, users bool) (*Export, error) {
	machine := fsm.NewMachine(fsm.Config{})
	if err := machine.Restore(io.NopCloser(backup)); err != nil {
		return nil, err
	}
	contents := machine.Contents()
	if !at.IsZero() {
		if err := machine.ExpireUntil(at.UnixMilli()); err != nil {
			return nil, err
		}
	}
	return exportOf(ctx, machine, contents, prefix, users)
}

func exportOf(ctx context.Context, machine *fsm.Machine, contents fsm.Contents, prefix string, users bool) (*Export, error) {
	e := &Export{Users: users, Cluster: contents}
	for after, more := "", true; more && ctx.Err() == nil; {
		page := machine.List(prefix, after, 1000, true)
		for _, g := range page.Groups {
			e.addGroup(machine, g)
			after = g.Group
		}
		more = page.More
	}
	return e, ctx.Err()
}

func (e *Export) addGroup(machine *fsm.Machine, g counter.GroupSummary) {
	holds := machine.Holds(g.Group, "", math.MaxInt32).Holds
	e.Holds += len(holds)
	for _, c := range g.Counters {
		for _, hold := range holds {
			if hold.Key == c.Key { // the file has no holds, so nothing could release this one later
				c.Value, _ = add(c.Value, -hold.Amount)
			}
		}
		name := counter.Name{Group: g.Group, Key: c.Key}
		if !e.Users {
			c.Value = machine.WithoutExpiring(name, c.Value)
		}
		e.Rows = append(e.Rows, Row{Group: g.Group, Key: c.Key, Value: c.Value, Expiry: expiryAt(g.Expires[c.Key])})
		e.Contributions += machine.CountContributors(name)
		if e.Users {
			e.addContributions(machine, name)
		}
	}
}

func (e *Export) addContributions(machine *fsm.Machine, n counter.Name) {
	keys := []string{n.Key}
	for page := (counter.RankPage{More: true}); page.More; {
		page = machine.Contributors(n, counter.RankQuery{Limit: counter.RankEntriesMax, After: page.Cursor})
		for _, entry := range page.Entries {
			given := machine.ReadContributions(n.Group, keys, entry.ID).Contributions[0]
			e.Rows = append(e.Rows, Row{Group: n.Group, Key: n.Key, User: entry.ID, Value: given.Value, Expiry: expiryAt(given.ExpiresMs)})
		}
	}
}

// expiryAt returns the expiry for a Unix time in milliseconds, which is 0 for never.
func expiryAt(ms int64) counter.Expiry {
	if ms == 0 {
		return counter.Expiry{Rule: counter.ExpireNever}
	}
	return counter.Expiry{Rule: counter.ExpireAt, Ms: ms}
}

// Write writes the counters in a form that Parse reads back exactly.
func (e *Export) Write(to io.Writer, format Format) error {
	appendRow := appendJSONRow
	var line []byte
	if format == CSV {
		appendRow, line = appendCSVRow, appendCSVHeader(nil, e.Rows, e.Users)
	} else if len(e.Rows) == 0 {
		line = []byte(emptyRow + "\n")
	}
	out := bufio.NewWriterSize(to, 64<<10)
	_, err := out.Write(line)
	for i := 0; i < len(e.Rows) && err == nil; i++ {
		line = appendRow(line[:0], &e.Rows[i], e.Users)
		_, err = out.Write(line)
	}
	return out.Flush() // returns the error of Write, too
}
