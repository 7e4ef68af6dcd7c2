package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/cmd/tally/internal/view"
	"tally/counter"
)

type watchFlags struct {
	prefix string
	all    bool // --prefix was given, possibly empty
	keys   []string
	after  string
	count  int

	cursorFile string
	since      string
	confirms   bool
	onceIDs    bool
}

func (p *program) watchCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "watch GROUP... | --prefix TEXT",
		Short: "Show the changes of groups live",
		Long: `Show the current counters of groups and then every change, once and in order, until Ctrl-C.

If the connection or the node fails, the watch continues at the same position through another node. If it
was interrupted for longer than nodes keep events, it shows the current counters again.

With --prefix, it shows all groups that begin with the text, including new ones. The first event is a reset
without a group. It tells a consumer to discard its copy of all groups, because their current counters follow.

With --prefix and any of --cursor-file, --since, --confirms and --once, the command reads the change feed,
which never skips changes: if no node has them any more, the command fails. Nodes keep old changes for the
time in their --history, by default one day. --cursor-file stores the position after the changes are printed.
The next run continues there, regardless of --since and --after. After a crash, the last changes can be
printed again. On Linux, the next run ends an incomplete last line before it writes new ones. A lock on
FILE.lock refuses a second command with the same file.

If the cluster becomes unreachable, the command keeps waiting, and prints a warning after --timeout.

With --confirms, each confirmed hold appears as an event of the type confirm. The plain format omits its
amount and its hold ID, so use -o json to distinguish sales from reservations.

With --once, each change that has a deduplication ID is preceded by an event of the type once, with that ID
and the same revision. The plain format shows the ID in place of the key. To exit after one event, use --count 1.

In the plain format, each line has these fields, separated by tabs: revision, type (` + strings.Join(eventTypes(), ", ") + `),
group, key, value, delta, user, and time in Unix milliseconds. A reset has one line for
each counter, or a line without a key if there are none. In the json format, each event is a line; in the
yaml format, a document. To continue after an event later, pass its "cursor" to --after. Every
event has a cursor, with one exception: if events arrive together with a reset, only the last one does.
A cursor that ends with +N counts events, so use it only with the same groups, prefix and keys.`,
		Example: `  tally watch room
  tally watch room lobby -o json
  tally watch --prefix room: -o json
  tally watch --prefix usage: --cursor-file usage.cursor -o json >>usage.jsonl
  tally watch --prefix usage: --since 90m
  tally watch room --key likes --key gifts
  tally watch room --after now --count 10
  tally watch room --after 1742`,
		ValidArgsFunction: p.completeGroups,
	}
	var w watchFlags
	c.Flags().StringVar(&w.prefix, "prefix", "", "all groups that begin with this `text`; \"\" for every group")
	c.Flags().StringArrayVar(&w.keys, "key", nil, "only this `counter`, for a single group; repeatable")
	c.Flags().StringVar(&w.after, "after", "", "start after this `cursor` or revision, or \"now\" (default: start with the current counters)")
	c.Flags().IntVar(&w.count, "count", 0, "exit after this `number` of events (default: never)")
	c.Flags().StringVar(&w.cursorFile, "cursor-file", "", "with --prefix: store the position in this `file`, and continue from it")
	c.Flags().StringVar(&w.since, "since", "", "with --prefix: start at this `time` (RFC 3339, or a date, which means midnight in the local time zone), or this long ago, such as 90m or 3d")
	c.Flags().BoolVar(&w.confirms, "confirms", false, "with --prefix: also show confirmed holds, as events of the type confirm")
	c.Flags().BoolVar(&w.onceIDs, "once", false, "with --prefix: also show deduplication IDs, as events of the type once")
	c.RunE = func(c *cobra.Command, args []string) error {
		w.all = c.Flags().Changed("prefix")
		if w.all == (len(args) > 0) {
			return usagef("name groups or a --prefix: %s GROUP... | --prefix TEXT", c.CommandPath())
		}
		if w.count < 0 {
			return usagef("--count must not be negative")
		}
		return p.with(func(calls *client.Client) error {
			ctx, cancel := context.WithCancel(c.Context())
			defer cancel()
			position, skip, err := w.position(len(args))
			if err != nil {
				return err
			}
			var feed []client.WatchOption
			if w.consumes() {
				if feed, err = w.feedOptions(time.Now()); err != nil {
					return err
				}
			}
			if w.cursorFile != "" {
				lock, err := lockCursor(w.cursorFile)
				if err != nil {
					return err
				}
				defer lock.Close()
				stored, err := loadCursor(w.cursorFile)
				if err != nil {
					return err
				}
				if stored != "" { // it overrides --after and --since, so one command line starts a consumer and continues it
					feed = append(feed, client.From(stored))
				}
			}
			// A watch retries forever, so read once first to report wrong endpoints. Ignore
			// Forbidden, because a token may allow watching but not reading.
			if err := w.read(ctx, calls, args); err != nil && !errors.Is(err, counter.Forbidden) && ctx.Err() == nil {
				return err
			}
			if w.consumes() {
				return p.showChanges(ctx, calls, &w, feed)
			}
			events := withCursors(w.start(ctx, calls, args, client.From(position), p.noteStalls()), position, skip)
			return p.showEvents(ctx, events, w.count)
		})
	}
	return c
}

// read makes a single read of what will be watched.
func (w *watchFlags) read(ctx context.Context, calls *client.Client, groups []string) error {
	if !w.all {
		_, err := calls.GetStale(ctx, groups[0])
		return err
	}
	for _, err := range calls.Groups(ctx, w.prefix) {
		return err
	}
	return nil
}

// position splits --after into the position for the client and the number of events to skip.
func (w *watchFlags) position(groups int) (position string, skip int, err error) {
	position, skipped, _ := strings.Cut(w.after, cursorSeparator)
	if skipped != "" {
		skip, err = strconv.Atoi(skipped)
	}
	if err == nil && groups <= 1 && position != "" && position != "now" {
		revision, _, _ := strings.Cut(position, "-") // the rest identifies the cluster
		_, err = strconv.ParseUint(revision, 10, 64)
	}
	if err != nil || groups > 1 && position == "now" {
		return "", 0, usagef("--after %q: want a cursor of an earlier watch, or for a single group or a prefix also a revision or \"now\"", w.after)
	}
	if len(w.keys) > 0 && groups != 1 {
		return "", 0, usagef("--key works only with a single group")
	}
	return position, skip, nil
}

// start starts the watch that the flags describe.
func (w *watchFlags) start(ctx context.Context, calls *client.Client, groups []string, options ...client.WatchOption) iter.Seq2[client.Event, error] {
	switch {
	case w.all:
		return calls.WatchPrefix(ctx, w.prefix, options...)
	case len(groups) == 1:
		return calls.Watch(ctx, groups[0], append(options, client.Keys(w.keys...))...)
	}
	selections := make([]client.Selection, len(groups))
	for i, group := range groups {
		selections[i].Group = group
	}
	return calls.WatchGroups(ctx, selections, options...)
}

// noteStalls makes a watch say when it waits for the cluster.
func (p *program) noteStalls() client.WatchOption {
	return client.WhenStalled(func(reason error) {
		fmt.Fprintf(p.Stderr, "note: the watch is waiting, and will continue where it is: %v\n", reason)
	})
}

// cursorSeparator separates a client cursor from the number of events to skip after it.
const cursorSeparator = "+"

// withCursors adds cursors to events that have none. The client sets a cursor only on the last
// event of an atomic group, such as a batch. The others get a cursor before the atomic group and
// the number of events since then. withCursors leaves out the first skip events.
//
// Events that arrive together with a reset are neither counted nor skipped. Another node may send
// the events that the reset replaces, and the count would then mean other events.
func withCursors(events iter.Seq2[client.Event, error], last string, skip int) iter.Seq2[client.Event, error] {
	return func(yield func(client.Event, error) bool) {
		var pending []client.Event // the events after the cursor in last
		for e, err := range events {
			if err != nil {
				yield(e, err)
				return
			}
			if e.Reset != nil {
				last, skip = "", 0
			}
			pending = append(pending, e)
			if e.Cursor == "" && last != "" {
				continue // a reset may follow
			}
			if last != "" {
				last = cmp.Or(cursorBefore(pending[0].Revision, e.Cursor), last)
			}
			for i, one := range pending {
				if one.Cursor == "" && last != "" {
					one.Cursor = last + cursorSeparator + strconv.Itoa(i+1)
				}
				if skip > 0 {
					skip--
				} else if !yield(one, nil) {
					return
				}
			}
			last, pending = e.Cursor, pending[:0]
		}
	}
}

// cursorBefore returns the cursor just before revision. It takes the cluster from the cursor other,
// and returns "" if that is opaque, as in a watch of several groups. Unlike the cursor of the
// previous event, the result is recent even if the group has been quiet.
func cursorBefore(revision uint64, other string) string {
	number, _, _ := strings.Cut(other, "-") // the rest identifies the cluster
	if _, err := strconv.ParseUint(number, 10, 64); err != nil {
		return ""
	}
	return strconv.FormatUint(revision-1, 10) + other[len(number):]
}

// showEvents prints events until there are count of them, or until ctx ends.
func (p *program) showEvents(ctx context.Context, events iter.Seq2[client.Event, error], count int) error {
	show := p.eventPrinter()
	shown := 0
	for event, err := range events {
		if err != nil {
			if errors.Is(err, context.Canceled) && ctx.Err() != nil {
				return nil // Ctrl-C is the normal end of a watch
			}
			return err
		}
		if err := show(p.Stdout, event); err != nil {
			return err
		}
		if shown++; shown == count {
			return nil
		}
	}
	return nil
}

func (p *program) eventPrinter() func(io.Writer, client.Event) error {
	switch p.form() {
	case formJSON, formYAML:
		return func(_ io.Writer, event client.Event) error { return p.writeElement(toJSON(event)) }
	case formTable:
		return printEventTable
	}
	return printEventPlain
}

// eventJSON is an event as in the HTTP API, with its cursor.
type eventJSON struct {
	Revision     uint64           `json:"revision"`
	Type         string           `json:"type"`
	Group        string           `json:"group"`
	ID           string           `json:"id,omitempty"`
	Key          string           `json:"key,omitempty"`
	Value        *int64           `json:"value,omitempty"`
	Previous     *int64           `json:"previous,omitempty"`
	Delta        *int64           `json:"delta,omitempty"`
	Amount       *int64           `json:"amount,omitempty"`
	Hold         string           `json:"hold,omitempty"`
	Contributor  string           `json:"contributor,omitempty"`
	Contribution *int64           `json:"contribution,omitempty"`
	Expired      bool             `json:"expired,omitempty"`
	User         string           `json:"user,omitempty"`
	TimeMs       int64            `json:"timeMs,omitempty"`
	Counters     map[string]int64 `json:"counters,omitzero"`
	Cursor       string           `json:"cursor,omitempty"`
}

// resetWord is the type of an event with the current counters.
const resetWord = "reset"

func eventTypes() []string {
	words := []string{resetWord}
	for _, kind := range counter.AllKinds() {
		if !kind.EndsHold && !kind.Contributes && !kind.Guards {
			words = append(words, kind.Word)
		}
	}
	return words
}

func hasValue(kind counter.Kind) bool { return !kind.Info().TakesKeys && kind != counter.Once }

func toJSON(e client.Event) eventJSON {
	if e.Reset != nil {
		return eventJSON{Revision: e.Revision, Type: resetWord, Group: e.Group, Counters: byKey(e.Reset.Counters), Cursor: e.Cursor}
	}
	converted := eventJSON{Revision: e.Revision, Type: e.Kind.String(), Group: e.Group, ID: e.ID, Key: e.Key, Hold: e.Hold, Contributor: e.Contributor, Expired: e.Expired, User: e.User, TimeMs: e.TimeMs, Cursor: e.Cursor}
	if hasValue(e.Kind) {
		converted.Value = &e.Value
	}
	if e.Kind.Info().HasDelta {
		converted.Delta = &e.Delta
	}
	if e.HasPrevious {
		converted.Previous = &e.Previous
	}
	if e.HasContribution {
		converted.Contribution = &e.Contribution
	}
	if e.Kind == counter.Confirm {
		converted.Amount = &e.Amount
	}
	return converted
}

func printEventPlain(out io.Writer, e client.Event) error {
	revision := strconv.FormatUint(e.Revision, 10)
	if e.Reset != nil {
		rows := [][]string{}
		for _, c := range e.Reset.Counters {
			rows = append(rows, []string{revision, resetWord, e.Group, c.Key, strconv.FormatInt(c.Value, 10), "", "", ""})
		}
		if len(rows) == 0 {
			rows = append(rows, []string{revision, resetWord, e.Group, "", "", "", "", ""})
		}
		return writePlain(out, rows)
	}
	value, delta := "", ""
	if hasValue(e.Kind) {
		value = strconv.FormatInt(e.Value, 10)
	}
	if e.Kind.Info().HasDelta {
		delta = strconv.FormatInt(e.Delta, 10)
	}
	return writePlain(out, [][]string{{revision, e.Kind.String(), e.Group, cmp.Or(e.Key, e.ID), value, delta, e.User, strconv.FormatInt(e.TimeMs, 10)}})
}

// printEventTable prints an event for people.
func printEventTable(out io.Writer, e client.Event) error {
	switch {
	case e.Reset != nil && e.Group == "": // a watch of a prefix starts; a reset of each group follows
		_, err := fmt.Fprintln(out, "current counters:")
		return err
	case e.Reset != nil:
		return printState(out, *e.Reset)
	}
	line := fmt.Sprintf("%s  %s  %s", eventTime(time.UnixMilli(e.TimeMs), time.Now()), view.Name(e.Group), view.Name(e.Key))
	switch {
	case e.Kind == counter.Once:
		line += "once " + view.Name(e.ID)
	case e.Expired:
		line += " expired"
	case e.Kind.Info().TakesKeys:
		line += " deleted"
	default:
		line += fmt.Sprintf(" = %d", e.Value)
	}
	if e.HasPrevious {
		line += fmt.Sprintf("  (was %d)", e.Previous)
	}
	if e.Kind.Info().HasDelta {
		line += fmt.Sprintf("  (%s by %d)", e.Kind, e.Delta)
	}
	if e.Kind == counter.Confirm {
		line += fmt.Sprintf("  (%+d confirmed)", e.Amount)
	}
	if e.Hold != "" {
		line += "  hold " + view.Name(e.Hold)
	}
	if e.Contributor != "" {
		line += "  contribution of " + view.Name(e.Contributor)
	}
	if e.HasContribution {
		line += fmt.Sprintf(" = %d", e.Contribution)
	}
	if e.User != "" {
		line += "  by " + view.Name(e.User)
	}
	_, err := fmt.Fprintln(out, line)
	return err
}

// eventTime formats the time of an event. It has a date unless it is of the same day as now.
func eventTime(t, now time.Time) string {
	if t.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return t.Format("15:04:05.000")
	}
	return t.Format("2006-01-02 15:04:05.000")
}

func printState(out io.Writer, state counter.Reading) error {
	values := make([]string, len(state.Counters))
	for i, c := range state.Counters {
		values[i] = fmt.Sprintf("%s = %d", view.Name(c.Key), c.Value)
	}
	_, err := fmt.Fprintf(out, "%s at revision %d: %s\n", view.Name(state.Group), state.Revision, cmp.Or(strings.Join(values, ", "), "no counters"))
	return err
}
