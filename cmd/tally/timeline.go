package main

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/cmd/tally/internal/bulk"
	"tally/cmd/tally/internal/view"
	"tally/counter"
	"tally/internal/encoding/timetext"
)

func (p *program) timelineCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "timeline GROUP [KEY...]",
		Short: "Show the past of a group: its peaks, a chart, and who changed it",
		Long: `Show how a group's counters have changed, as far back as the nodes' history reaches. It needs the role service.

On a terminal, each counter has a row with its peak, and a chart of its highest values. The other formats
have each step: its time, the counter, the value at its end, its highest value, and the sums of its
increases and decreases.

A ? means that a value is unknown, because the next change was a set or a delete from before cluster level 10.
The peak is then only a lower bound, such as >=150. Choose an earlier --since.

Reading a long history takes time, so the command waits for up to a minute unless you set --timeout.`,
		Example: `  tally timeline live:1
  tally timeline live:1 viewers --since 24h --step 10m
  tally timeline live:1 --since 2026-01-31T20:00:00Z --until 2026-01-31T22:00:00Z --csv > report.csv

  # Who changed the stock about an hour ago?
  tally timeline shop stock --since 70m --until 50m --changes 20

  # Who has set or deleted it today, and what was it before?
  tally timeline shop stock --since 24h --changes 20 --type set,delete`,
		Args:              arguments(1, -1, "GROUP [KEY...]"),
		ValidArgsFunction: p.completeGroups,
	}
	since := c.Flags().String("since", "1h", "start at this `time` (RFC 3339, or a date, which means midnight in the local time zone), or this long ago, such as 90m or 3d")
	until := c.Flags().String("until", "", "end at this `time`, or this long ago (default: now)")
	step := c.Flags().String("step", "1m", "`duration` of a step, in whole seconds")
	changes := c.Flags().Int("changes", 0, "also show this `number` of the newest changes, with who made them; not with --csv or -o plain")
	types := c.Flags().StringSlice("type", nil, "show and count only changes of these `types`: set, increase, decrease, delete")
	asCSV := c.Flags().Bool("csv", false, "write the steps as CSV")
	c.RunE = func(c *cobra.Command, args []string) error {
		q, err := parseTimelineQuery(*since, *until, *step, time.Now())
		if err := errors.Join(err, exclusive(c, "csv", "output")); err != nil {
			return err
		}
		for _, word := range *types {
			kind, refusal := counter.ParseChangeType(word)
			if refusal != nil {
				return usagef("--type %q: %s", word, refusal.Detail)
			}
			q.Types = append(q.Types, kind)
		}
		if q.Types != nil && *changes == 0 {
			return usagef("--type selects the changes to list; add --changes, as in --changes 20")
		}
		if q.Keys, q.Changes = args[1:], *changes; q.Changes != 0 && p.settings.Output == "" {
			p.settings.Output = formTable // also in a pipe, because the plain format has no changes
		}
		if q.Changes != 0 && (*asCSV || p.form() == formPlain) {
			return usagef("CSV and the plain format have only steps; for --changes, use -o table, -o json or -o yaml")
		}
		ctx := c.Context()
		if c.Flags().Changed("timeout") {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, p.settings.Timeout)
			defer cancel()
		}
		return p.with(func(calls *client.Client) error {
			t, err := calls.Timeline(ctx, args[0], q)
			if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.EarliestMs != 0 {
				return fmt.Errorf("%w\nTo see what the history has, pass --since %s", err, counter.TimeText(refusal.EarliestMs))
			} else if err != nil {
				return err
			}
			if len(t.Counters) == 0 {
				fmt.Fprintln(p.Stderr, "The group has no such counter now, and none has changed in this time.")
			}
			if t.NamesHidden {
				fmt.Fprintln(p.Stderr, "The names of users are hidden, because the token lacks the permission contributors.")
			}
			if !*asCSV {
				return p.print(timelineDocument(&t))
			}
			if err := writeTimelineCSV(p.Stdout, &t); err != nil {
				return outputError{err}
			}
			return nil
		})
	}
	return c
}

// parseTimelineQuery reads the flags. A duration in since refers to the cluster's time.
func parseTimelineQuery(since, until, step string, now time.Time) (q counter.TimelineQuery, err error) {
	if q.Step, err = timetext.ParseDuration(step); err != nil || q.Step <= 0 {
		return q, usagef("--step %q: want a duration such as 10s, 1m or 1d", step)
	}
	if q.Last, err = timetext.ParseDuration(since); err != nil || q.Last <= 0 {
		if q.Since, err = parseMoment("since", since, now); err != nil {
			return q, err
		}
	}
	if until != "" && until != "now" {
		q.Until, err = parseMoment("until", until, now)
	}
	return q, err
}

// parseMoment is like parseSince, but accepts the future, and names its flag in errors.
func parseMoment(flag, text string, now time.Time) (time.Time, error) {
	if ago, err := timetext.ParseDuration(text); err == nil && ago > 0 {
		return now.Add(-ago), nil
	}
	if day, err := timetext.ParseDate(text, now.Location()); err == nil {
		return day, nil
	}
	at, err := timetext.ParseTime(text, now.Location())
	if errors.Is(err, timetext.ErrNoTime) {
		return at, usagef("--%s %q: want a time such as 2026-01-31T08:00:00Z or 2026-01-31, or a duration such as 90m or 3d", flag, text)
	} else if err != nil {
		return at, usagef("--%s %q: %w", flag, text, err)
	}
	return at, nil
}

// timelineSteps returns a row for each counter and step. name and number format the cells.
func timelineSteps(t *counter.Timeline, name, number func(string) string) [][]string {
	rows := [][]string{}
	for _, key := range slices.Sorted(maps.Keys(t.Counters)) {
		for _, p := range t.Counters[key].Points {
			rows = append(rows, []string{
				counter.TimeText(p.Time.UnixMilli()), name(key), number(strconv.FormatInt(p.Value, 10)), number(strconv.FormatInt(p.High, 10)),
				number(p.Added.String()), number(p.Removed.String()),
			})
		}
	}
	return rows
}

func writeTimelineCSV(out io.Writer, t *counter.Timeline) error {
	header := []string{"time", "key", "value", "high", "added", "removed"}
	return csv.NewWriter(out).WriteAll(append([][]string{header}, timelineSteps(t, bulk.NameCell, bulk.NumberCell)...))
}

func timelineDocument(t *counter.Timeline) document {
	same := func(text string) string { return text }
	d := document{value: timelineJSON(t), plain: timelineSteps(t, same, same), header: []string{"COUNTER", "START", "PEAK", "END", "ADDED", "REMOVED", "CHART"}}
	for _, key := range slices.Sorted(maps.Keys(t.Counters)) {
		d.rows = append(d.rows, timelineRow(t, key))
	}
	var note strings.Builder
	fmt.Fprintf(&note, "From %s to %s. Changes: %d", t.Since.Local().Format(time.DateTime), t.Until.Local().Format(time.DateTime+" MST"), t.ChangeCount)
	if len(t.Changes) > 0 {
		note.WriteString("\n\n")
	}
	for _, e := range t.Changes {
		_ = printEventTable(&note, client.Event{Event: e}) // a Builder does not fail
	}
	d.note = strings.TrimSuffix(note.String(), "\n")
	return d
}

func timelineRow(t *counter.Timeline, key string) []string {
	c := t.Counters[key]
	start, peak, end := "?", "?", "?"
	if c.Start != nil {
		start, peak = strconv.FormatInt(*c.Start, 10), strconv.FormatInt(c.Peak, 10)
	} else if c.HasPeak() {
		peak = ">=" + strconv.FormatInt(c.Peak, 10)
	}
	var added, removed big.Int
	var highs []int64
	unknown := 0
	for i, p := range c.Points {
		if i == 0 {
			unknown = int(p.Time.Sub(t.Since) / t.Step)
		}
		added.Add(&added, p.Added)
		removed.Add(&removed, p.Removed)
		highs, end = append(highs, p.High), strconv.FormatInt(p.Value, 10)
	}
	return []string{key, start, peak, end, added.String(), removed.String(), view.Sparkline(unknown, highs)}
}

// timelineJSON returns the fields of the HTTP API.
func timelineJSON(t *counter.Timeline) any {
	type point struct {
		Time    string   `json:"time"`
		Value   int64    `json:"value"`
		High    int64    `json:"high"`
		Added   *big.Int `json:"added"`
		Removed *big.Int `json:"removed"`
	}
	type line struct {
		Start  *int64  `json:"start"`
		Peak   *int64  `json:"peak"`
		Points []point `json:"points"`
	}
	counters := map[string]line{}
	for key, c := range t.Counters {
		l := line{Start: c.Start, Points: []point{}}
		if c.HasPeak() {
			l.Peak = &c.Peak
		}
		for _, p := range c.Points {
			l.Points = append(l.Points, point{counter.TimeText(p.Time.UnixMilli()), p.Value, p.High, p.Added, p.Removed})
		}
		counters[key] = l
	}
	var changes []eventJSON
	for _, e := range t.Changes {
		changes = append(changes, toJSON(client.Event{Event: e}))
	}
	return struct {
		Group       string          `json:"group"`
		Revision    uint64          `json:"revision"`
		Since       string          `json:"since"`
		Until       string          `json:"until"`
		StepMs      int64           `json:"stepMs"`
		Counters    map[string]line `json:"counters"`
		ChangeCount int64           `json:"changeCount"`
		Changes     []eventJSON     `json:"changes,omitempty"`
		NamesHidden bool            `json:"namesHidden,omitempty"`
	}{t.Group, t.Revision, counter.TimeText(t.Since.UnixMilli()), counter.TimeText(t.Until.UnixMilli()), t.Step.Milliseconds(), counters, t.ChangeCount, changes, t.NamesHidden}
}
