package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/cmd/internal/serve"
	"tally/counter"
	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
	"tally/server"
)

// source has the flags of a command that reads a backup file or an archive.
type source struct {
	program *program
	bucket  *pflag.FlagSet
	config  server.Config // only the fields of the bucket
	until   untilValue
}

func (p *program) sourceFlags(c *cobra.Command) *source {
	s := &source{program: p, config: server.Default(), bucket: pflag.NewFlagSet("bucket", pflag.ContinueOnError)}
	serve.BucketFlags(s.bucket, &s.config)
	c.Flags().AddFlagSet(s.bucket)
	return s
}

// withUntil adds the flag --until.
func (s *source) withUntil(c *cobra.Command) *source {
	c.Flags().Var(&s.until, "until", "point-in-time recovery from an archive: the last `time` or revision to include, such as 2030-01-01T14:02:00Z, or 90m for that long ago (default: everything)")
	return s
}

// untilValue is the value of --until. An empty one is refused, because it would include the mistake.
type untilValue struct {
	archive.Until
	text string
}

func (u *untilValue) Set(text string) (err error) {
	u.Until, err = archive.ParseUntil(text, time.Now())
	u.text = text
	return err
}

func (u *untilValue) String() string { return u.text }

func (u *untilValue) Type() string { return "time" }

// store opens an archive. Settings without a flag come from the same variables as those of a node.
func (s *source) store(location string) (store archive.Store, err error) {
	s.bucket.VisitAll(func(f *pflag.Flag) {
		name := "TALLY_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		if value := s.program.getenv(name); value != "" && !f.Changed && f.Value.Set(value) != nil {
			err = usagef("%s=%s: want true or false", name, value)
		}
	})
	if err != nil {
		return nil, err
	}
	store, err = objstore.Open(location, objstore.Access{
		Endpoint: s.config.BackupEndpoint, Region: s.config.BackupRegion, InstanceRole: s.config.BackupInstanceRole,
		URLStyle: s.config.BackupURLStyle, Keys: serve.BucketKeys(s.program.Environ),
	})
	if err != nil {
		return nil, usageError{err}
	}
	return store, nil
}

// open returns a backup: the file, or the selected state of an archive.
func (s *source) open(ctx context.Context, location string) (io.ReadCloser, error) {
	if !archive.IsArchive(location) {
		file, err := s.program.openBackup(ctx, location)
		if err == nil && s.until.text != "" {
			return nil, errors.Join(usagef("--until needs an archive, and %s is a backup file, which contains only one point in time", location), file.Close())
		}
		return file, err
	}
	store, err := s.store(location)
	if err != nil {
		return nil, err
	}
	shown := newProgress(s.program.Stderr)
	state, err := archive.Read(ctx, store, s.until.Until, downloadProgress(shown))
	shown.clear()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", location, err)
	}
	fmt.Fprintf(s.program.Stderr, "reached the state of %v\n", state.Reached)
	if state.Warning != "" {
		fmt.Fprintln(s.program.Stderr, "warning:", state.Warning)
	} else if s.until.Time.After(state.End.Time) {
		fmt.Fprintf(s.program.Stderr, "note: the last change in the archive is from %v; if the cluster made later ones, they are missing\n", state.End)
	}
	return state.Backup(), nil
}

// expiryTime returns the time at which an export looks at deadlines, or the zero time for that of the
// state. It is never in the future, which would drop counters that still live.
func (s *source) expiryTime() time.Time {
	if now := time.Now(); s.until.Time.After(now) {
		return now
	}
	return s.until.Time
}

// downloadProgress shows nothing without a terminal, where cron would mail it.
func downloadProgress(shown *progress) archive.Progress {
	if !shown.terminal {
		return nil
	}
	step := shown.step("KiB of the archive read")
	return func(done, total int64) { step(int(done>>10), int(total>>10)) }
}

// checkAge returns an error if a backup is older than maxAge, unless that is 0.
func checkAge(location string, at, now time.Time, maxAge time.Duration) error {
	if age := now.Sub(at); maxAge > 0 && age > maxAge {
		return fmt.Errorf("%s is %v old, which is more than --max-age; it has no change after %s", location, age.Round(time.Second), at.UTC().Format(time.RFC3339))
	}
	return nil
}

// check replays an archive, and prints what can be restored. It fails if anything is missing, or if
// all series are older than maxAge.
func (s *source) check(ctx context.Context, location string, maxAge time.Duration) error {
	store, err := s.store(location)
	if err != nil {
		return err
	}
	began, shown := time.Now(), newProgress(s.program.Stderr)
	reports, err := archive.Check(ctx, store, downloadProgress(shown))
	shown.clear()
	if err != nil {
		return fmt.Errorf("%s: %w", location, err)
	}
	d := document{value: map[string]any{"series": reports}, header: []string{"SERIES", "FROM", "UNTIL", "FROM REVISION", "UNTIL REVISION"}}
	var problems []string
	for _, report := range reports {
		name := report.Series
		if name == "" {
			name = location[strings.LastIndex(strings.TrimRight(location, "/"), "/")+1:]
		}
		for _, r := range report.Ranges {
			d.rows = append(d.rows, []string{
				name, r.From.Time.Format(time.RFC3339Nano), r.To.Time.Format(time.RFC3339Nano),
				strconv.FormatUint(r.From.Revision, 10), strconv.FormatUint(r.To.Revision, 10),
			})
		}
		for _, problem := range report.Problems {
			problems = append(problems, "series "+name+": "+problem)
		}
	}
	if err := s.program.print(d); err != nil {
		return err
	}
	newest := slices.MaxFunc(reports, func(a, b archive.Report) int { return a.CompleteAt.Compare(b.CompleteAt) })
	if err = checkAge(location, newest.CompleteAt, began, maxAge); err != nil {
		err = fmt.Errorf("%w\n\"tally status\" shows whether uploads fail. An idle cluster updates its archive only once per hour, so set --max-age to at least 2h", err)
	}
	if len(problems) > 0 {
		return errors.Join(fmt.Errorf("%s is incomplete; only the listed times can be restored\n%s", location, strings.Join(problems, "\n")), err)
	}
	return err
}

// describeArchive returns the line of "tally status" about the archive, after a newline, or "".
func describeArchive(a *counter.Archive) string {
	if a == nil {
		return ""
	}
	text := fmt.Sprintf("\nthe archive has everything up to revision %d", a.Revision)
	switch {
	case a.Revision == 0:
		text = "\nthe archive has nothing that can be restored yet"
	case a.Loss != "":
		text = fmt.Sprintf("\nthe archive can restore revision %d", a.Revision)
	}
	if a.LagSeconds > 0 {
		text += fmt.Sprintf("; the oldest missing change is %v old", time.Duration(a.LagSeconds)*time.Second)
	}
	return text
}
