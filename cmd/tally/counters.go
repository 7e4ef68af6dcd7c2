package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/client"
	"tally/counter"
	"tally/internal/encoding/opjson"
	"tally/internal/encoding/timetext"
)

func (p *program) getCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "get GROUP [KEY...]",
		Short: "Read counters of a group",
		Long: `Read some or all counters of a group. The read is linearizable: it includes every write that any node
acknowledged before the command started.

In the plain format, a single named counter is printed as its value alone, others as lines of key and value.`,
		Example: `  tally get room
  tally get room likes gifts
  tally get room likes --stale
  tally get room -o json`,
		Args:              arguments(1, -1, "GROUP [KEY...]"),
		ValidArgsFunction: p.completeGroupAndKeys,
	}
	stale := c.Flags().Bool("stale", false, "read the data of one node, which is faster but may be out of date")
	c.RunE = func(c *cobra.Command, args []string) error {
		return p.with(func(calls *client.Client) error {
			get := calls.Get
			if *stale {
				get = calls.GetStale
			}
			read, err := get(c.Context(), args[0], args[1:]...)
			if err != nil {
				return err
			}
			if len(args) == 2 && len(read.Counters) == 0 {
				return counter.Errorf(counter.CounterNotFound, "the group %q has no counter %q; list its counters with: tally get %s", args[0], args[1], args[0])
			}
			return p.print(readDocument(read, len(args) == 2))
		})
	}
	return c
}

// readDocument returns the output of a read. If single is set, the plain format has
// only the value of the one counter.
func readDocument(r counter.Reading, single bool) document {
	d := document{
		value:  readingJSON(r),
		header: []string{"KEY", "VALUE"},
		rows:   counterRows(r.Counters),
	}
	if len(r.Counters) == 0 {
		d.note = fmt.Sprintf("The group %q has no counters.", r.Group)
	}
	if len(r.Expires) > 0 {
		d.header, d.plain = append(d.header, "EXPIRES"), counterRows(r.Counters)
		for i, c := range r.Counters {
			expires := "-"
			if ms, ok := r.Expires[c.Key]; ok {
				expires = counter.TimeText(ms)
			}
			d.rows[i] = append(d.rows[i], expires)
		}
	}
	if single {
		d.plain = [][]string{{strconv.FormatInt(r.Counters[0].Value, 10)}}
	}
	return d
}

func counterRows(all []counter.Counter) [][]string {
	rows := make([][]string, len(all))
	for i, c := range all {
		rows[i] = []string{c.Key, strconv.FormatInt(c.Value, 10)}
	}
	return rows
}

func (p *program) setCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "set GROUP KEY=VALUE...",
		Short: "Set counters of a group",
		Example: `  tally set room likes=0 gifts=0
  tally set room seats=40 --if-absent
  tally set room seats=39 --if-revision 1742
  tally set room peak=9100 --keep highest`,
		Args:              arguments(2, -1, "GROUP KEY=VALUE..."),
		ValidArgsFunction: p.completeGroupAndKeys,
	}
	revision := c.Flags().Uint64("if-revision", 0, "compare-and-set: write only if the group's modRevision, which tally get -o json shows, is still this `number`")
	absent := c.Flags().Bool("if-absent", false, "write only if the group has no counters")
	life, best := expiryFlags(c, "counters"), keepFlag(c)
	once := repeatFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := exclusive(c, "if-revision", "if-absent"); err != nil {
			return err
		}
		p.noteCommaLists(args[1:])
		values, err := parseAssignments(args[1:], false)
		if err != nil {
			return err
		}
		options, err := life.options()
		if err != nil {
			return err
		}
		options = append(append(options, best.options()...), once.options()...)
		if c.Flags().Changed("if-revision") {
			options = append(options, client.IfRevision(*revision))
		}
		if *absent {
			options = append(options, client.IfAbsent())
		}
		return p.change(func(calls *client.Client) (counter.Result, error) {
			return calls.Set(c.Context(), args[0], values, options...)
		}, len(values) == 1, *best)
	}
	return c
}

func (p *program) increaseCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "increase GROUP KEY[=BY]...",
		Short: "Increase counters of a group, by 1 or by the given values",
		Long: `Increase counters of a group in one atomic write. A counter that does not exist starts at 0.
The change is retried until it is acknowledged, and applied once.

If a counter would rise above --max, nothing is changed, and the exit code is 6.`,
		Example: `  tally increase room likes
  tally increase room likes=5 gifts=2
  if tally increase customer calls --max 1000 --ttl-if-none 24h; then echo allowed; fi`,
	}
	p.completeAddition(c, (*client.Client).Increase)
	return c
}

func (p *program) decreaseCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "decrease GROUP KEY[=BY]...",
		Short: "Decrease counters of a group, by 1 or by the given values",
		Long: `Decrease counters of a group in one atomic write. A counter that does not exist starts at 0.
The change is retried until it is acknowledged, and applied once.

If a counter would fall below --min, nothing is changed, and the exit code is 6.`,
		Example: `  tally decrease room seats
  tally decrease room seats=2
  if tally decrease stock shirts --min 0; then echo sold; fi
  tally decrease show seats=2 --min 0 --hold order-17 --ttl 10m`,
	}
	p.completeAddition(c, (*client.Client).Decrease)
	return c
}

// completeAddition sets up the arguments, flags and action shared by increase and decrease.
func (p *program) completeAddition(c *cobra.Command, call func(*client.Client, context.Context, string, map[string]int64, ...client.CallOption) (counter.Result, error)) {
	c.Args = arguments(2, -1, "GROUP KEY[=BY]...")
	c.ValidArgsFunction = p.completeGroupAndKeys
	limits, life := boundsFlags(c), expiryFlags(c, "counters")
	c.Flags().StringVar(&life.hold, "hold", "", "make the change a hold (a reservation) with this `ID`, which is undone after --ttl unless it is renewed, confirmed or released first")
	c.Flags().Lookup("ttl").Usage += "; with --hold, this is when the hold expires instead"
	once := repeatFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		p.noteCommaLists(args[1:])
		deltas, err := parseAssignments(args[1:], true)
		if err != nil {
			return err
		}
		options, err := life.options()
		if err != nil {
			return err
		}
		options = append(append(options, limits.options()...), once.options()...)
		return p.change(func(calls *client.Client) (counter.Result, error) {
			return call(calls, c.Context(), args[0], deltas, options...)
		}, len(deltas) == 1, 0)
	}
}

// bounds are the flags that limit the new values.
type bounds struct {
	flags    *pflag.FlagSet
	min, max bound
	clamp    bool
}

// A bound is the value of --min or --max. It is parsed like every other counter value, because
// pflag's integers take 010 for 8.
type bound int64

func (b *bound) String() string { return strconv.FormatInt(int64(*b), 10) }
func (b *bound) Type() string   { return "value" }

func (b *bound) Set(text string) error {
	value, refusal := counter.ParseValue(text)
	if refusal != nil {
		return errors.New(refusal.Detail)
	}
	*b = bound(value)
	return nil
}

func boundsFlags(c *cobra.Command) *bounds {
	b := &bounds{flags: c.Flags()}
	b.flags.Var(&b.min, "min", "lower no counter below this `value`; otherwise nothing is changed, and the exit code is 6")
	b.flags.Var(&b.max, "max", "raise no counter above this `value`; otherwise nothing is changed, and the exit code is 6")
	b.flags.BoolVar(&b.clamp, "clamp", false, "apply as much of the change as --min and --max allow, instead of failing")
	return b
}

func (b *bounds) options() (options []client.CallOption) {
	if b.flags.Changed("min") {
		options = append(options, client.Min(int64(b.min)))
	}
	if b.flags.Changed("max") {
		options = append(options, client.Max(int64(b.max)))
	}
	if b.clamp {
		options = append(options, client.Clamp())
	}
	return options
}

// keep is the value of --keep.
type keep counter.Keep

func (k *keep) String() string { return counter.Keep(*k).String() }
func (k *keep) Type() string   { return "which" }

func (k *keep) Set(text string) error {
	parsed, refusal := counter.ParseKeep(text)
	if *k = keep(parsed); refusal != nil {
		return errors.New(refusal.Detail)
	}
	return nil
}

func keepFlag(c *cobra.Command) *keep {
	k := new(keep)
	c.Flags().Var(k, "keep", "`which` of the old and the new value to keep: highest or lowest")
	return k
}

func (k *keep) options() []client.CallOption {
	switch counter.Keep(*k) {
	case counter.KeepHighest:
		return []client.CallOption{client.KeepHighest()}
	case counter.KeepLowest:
		return []client.CallOption{client.KeepLowest()}
	}
	return nil
}

// note returns the note below the table of a result.
func (k *keep) note(result *counter.Result) string {
	if *k == 0 || result.Outcomes[0].Changed {
		return ""
	}
	return "No new value was better than the current one (--keep), so nothing was changed."
}

// expiry holds the flags that say whether counters may be created, and when they or contributions
// expire.
type expiry struct {
	command        *cobra.Command
	always, ifNone string
	hold           string // only for increase and decrease
	existing       bool
}

func expiryFlags(c *cobra.Command, what string) *expiry {
	e := &expiry{command: c}
	c.Flags().StringVar(&e.always, "ttl", "", "`when` the "+what+" expire: a duration such as 24h, a time such as 2099-01-01T00:00:00Z, or none")
	c.Flags().StringVar(&e.ifNone, "ttl-if-none", "", "like --ttl, but sets `when` the "+what+" expire only if they have no expiry time yet")
	c.Flags().BoolVar(&e.existing, "existing", false, "write only if the counters already exist")
	return e
}

func (e *expiry) options() (options []client.CallOption, _ error) {
	if e.existing {
		options = append(options, client.Existing())
	}
	if err := exclusive(e.command, "ttl", "ttl-if-none"); err != nil {
		return nil, err
	}
	name, text := "ttl", e.always
	if e.command.Flags().Changed("ttl-if-none") {
		name, text = "ttl-if-none", e.ifNone
	}
	if !e.command.Flags().Changed(name) {
		if e.command.Flags().Changed("hold") {
			return nil, usagef("--hold needs --ttl, after which the change is undone")
		}
		return options, nil
	}
	if at, err := timetext.ParseTime(text, time.Local); err == nil {
		text = counter.TimeText(at.UnixMilli())
	}
	parsed, refusal := counter.ParseExpiry(text)
	if refusal != nil {
		return nil, usagef("--%s: %s", name, refusal.Detail)
	}
	parsed.IfNone = name == "ttl-if-none"
	notePastDeadline(e.command.ErrOrStderr(), parsed)
	options = append(options, client.Expire(parsed))
	if e.command.Flags().Changed("hold") {
		options = append(options, client.Hold(e.hold))
	}
	return options, nil
}

func (p *program) deleteCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "delete GROUP KEY... | --prefix TEXT",
		Short: "Delete counters of a group, or groups",
		Long: `Delete counters of a group, or all of them with --all. Counters that do not exist are ignored.

With --prefix, delete all groups that begin with the text. This takes several steps. If it fails, some
groups may have been deleted: run it again to delete the rest. --prefix "" --all deletes every group.`,
		Example: `  tally delete room gifts
  tally delete room --all
  tally delete --prefix room: --dry-run
  tally delete --prefix room:`,
		ValidArgsFunction: p.completeGroupAndKeys,
	}
	all := c.Flags().Bool("all", false, "delete all counters of the group")
	prefix := c.Flags().String("prefix", "", "delete all groups that begin with this `text`")
	dryRun := c.Flags().Bool("dry-run", false, "with --prefix: count the groups and counters, but delete nothing")
	once := repeatFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("prefix") {
			if len(args) > 0 || once.given() || *all != (*prefix == "") {
				return usagef("use --prefix TEXT alone, or --prefix \"\" --all to delete every group")
			}
			if *dryRun {
				return p.previewDelete(c.Context(), *prefix)
			}
			return p.deleteGroups(c.Context(), *prefix)
		}
		if *dryRun {
			return usagef("--dry-run needs --prefix; to see the counters of one group, run: tally get GROUP")
		}
		if len(args) == 0 || *all == (len(args) > 1) {
			return usagef("name a group, and the counters to delete or --all")
		}
		operation := counter.Operation{Kind: counter.Delete, Group: args[0], Keys: args[1:], All: *all}
		if *all {
			operation.Keys = nil
		}
		return p.change(func(calls *client.Client) (counter.Result, error) {
			return calls.Batch(c.Context(), []counter.Operation{operation}, once.options()...)
		}, false, 0)
	}
	return c
}

// change makes a change of one group and prints the result. If single is set, the plain
// format has only the value of the one counter.
func (p *program) change(call func(*client.Client) (counter.Result, error), single bool, best keep) error {
	return p.with(func(calls *client.Client) error {
		result, err := call(calls)
		if err != nil {
			return keyedError{err}
		}
		d := outcomeDocument(result.Outcomes[0])
		d.value = changeJSON(&result, counter.Operation{Keep: counter.Keep(best)})
		d.note = cmp.Or(best.note(&result), d.note)
		if single {
			d.plain = [][]string{{strconv.FormatInt(result.Outcomes[0].Counters[0].Value, 10)}}
		}
		if result.Replayed {
			d.note = replayedNote
		}
		return p.print(d)
	})
}

const replayedNote = "An earlier attempt has made this change; this is its result."

// readingJSON returns a reading as the HTTP API has it.
func readingJSON(r counter.Reading) json.RawMessage {
	return opjson.AppendReading(nil, &r, false, false)
}

// changeJSON returns the result of one operation as the HTTP API has it. Only the kind and the
// options of o matter.
func changeJSON(result *counter.Result, o counter.Operation) json.RawMessage {
	return resultJSON(opjson.AppendChange(nil, result, &o, false, false), result.Replayed)
}

// resultJSON adds "replayed" to a reply, for which the HTTP API has a header.
func resultJSON(reply []byte, replayed bool) json.RawMessage {
	if replayed {
		return append(bytes.TrimSuffix(reply, []byte("}\n")), `,"replayed":true}`...)
	}
	return reply
}

// byKey converts the counters to a map, which the JSON encoder sorts by key.
func byKey(list []counter.Counter) map[string]int64 {
	values := make(map[string]int64, len(list))
	for _, c := range list {
		values[c.Key] = c.Value
	}
	return values
}

// changeRows returns the counters that were changed, with the applied part if the change was clamped.
func changeRows(o *counter.Outcome) [][]string {
	rows := counterRows(o.Counters)
	for i, c := range o.Counters {
		if o.Applied != nil {
			rows[i] = append(rows[i], strconv.FormatInt(o.Applied[c.Key], 10))
		}
	}
	return rows
}

func outcomeDocument(o counter.Outcome) document {
	if o.Counters != nil {
		d := document{header: []string{"KEY", "VALUE"}, rows: changeRows(&o)}
		if o.Applied != nil {
			d.header = append(d.header, "APPLIED")
		}
		return d
	}
	d := document{header: []string{"DELETED"}, rows: [][]string{}}
	for _, key := range o.Deleted {
		d.rows = append(d.rows, []string{key})
	}
	if o.Deleted == nil {
		d.rows = [][]string{{strconv.Itoa(o.DeletedCount)}}
	}
	if len(o.Deleted)+o.DeletedCount == 0 {
		d.note = "There was nothing to delete."
	}
	return d
}

// times maps counter keys to Unix milliseconds. In JSON, the times are strings, as in the HTTP API.
type times map[string]int64

// MarshalJSON implements json.Marshaler.
func (t times) MarshalJSON() ([]byte, error) {
	texts := make(map[string]string, len(t))
	for key, ms := range t {
		texts[key] = counter.TimeText(ms)
	}
	return json.Marshal(texts)
}

// lacksValue reports whether an argument is KEY and not KEY=VALUE.
func lacksValue(arg string) bool { return !strings.Contains(arg, "=") }

// parseAssignments parses KEY=VALUE. If defaultOne is set, KEY means KEY=1, unless KEY is a
// number: then it is probably meant as a value. Keys may contain '=': the value begins after
// the last one.
func parseAssignments(args []string, defaultOne bool) (map[string]int64, error) {
	values := make(map[string]int64)
	for i, arg := range args {
		key, text := arg, "1"
		if end := strings.LastIndexByte(arg, '='); end >= 0 {
			key, text = arg[:end], arg[end+1:]
		} else if !defaultOne {
			return nil, usagef("%q is not KEY=VALUE", arg)
		} else if _, notNumber := counter.ParseValue(arg); notNumber == nil {
			before := "KEY"
			if i > 0 && !strings.Contains(args[i-1], "=") {
				before = args[i-1]
			}
			return nil, usagef("%s is a number; write %s=%[1]s, or %[1]s=1 for a counter called %[1]s", arg, before)
		}
		value, refusal := counter.ParseValue(text)
		if refusal != nil {
			return nil, usagef("%s: %s", arg, refusal.Detail)
		}
		if _, found := values[key]; found {
			return nil, usagef("the key %q is given twice", key)
		}
		values[key] = value
	}
	return values, nil
}
