package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
)

func (p *program) holdsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "holds GROUP [HOLD]",
		Short: "List the holds of a group, or read one",
		Long: `List the holds of a group. A hold is a reservation: a change that is undone unless it is confirmed before
it expires. To create a hold, pass --hold and --ttl to "tally increase" or "tally decrease".

With HOLD, show only that hold. If it does not exist, the exit code is 1.`,
		Example: `  tally holds show
  tally holds show order-17 -o json`,
		Args:              arguments(1, 2, "GROUP [HOLD]"),
		ValidArgsFunction: p.completeGroups,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		return p.with(func(calls *client.Client) error {
			holds, err := readHolds(c.Context(), calls, args)
			if err != nil {
				return err
			}
			return p.print(holdsDocument(args[0], holds))
		})
	}
	return c
}

// readHolds reads the holds that the arguments GROUP [HOLD] name.
func readHolds(ctx context.Context, calls *client.Client, args []string) (holds []counter.Hold, _ error) {
	if len(args) == 2 {
		return calls.GetHold(ctx, args[0], args[1])
	}
	for h, err := range calls.Holds(ctx, args[0]) {
		if err != nil {
			return nil, err
		}
		holds = append(holds, h)
	}
	return holds, nil
}

func holdsDocument(group string, holds []counter.Hold) document {
	type element struct {
		Hold    string `json:"hold"`
		Key     string `json:"key"`
		Value   int64  `json:"value"`
		Expires string `json:"expires"`
	}
	elements := []element{}
	d := document{header: []string{"HOLD", "COUNTER", "CHANGED BY", "UNTIL"}}
	for _, h := range holds {
		one := element{h.ID, h.Key, h.Amount, counter.TimeText(h.ExpiresMs)}
		elements = append(elements, one)
		d.rows = append(d.rows, []string{one.Hold, one.Key, strconv.FormatInt(one.Value, 10), one.Expires})
	}
	if len(elements) == 0 {
		d.note = "The group has no holds."
	}
	d.value = map[string]any{"group": group, "holds": elements}
	return d
}

func (p *program) confirmCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "confirm GROUP HOLD [KEY=USED...]",
		Short: "End a hold and keep its change",
		Long: `End a hold, and keep its change. This fails if the hold has expired, because its change is then undone.

With KEY=USED, only that much of the hold on the counter is kept, and the rest is undone. On other
counters, all of it is kept. If more was used than is held, nothing is changed, and the exit code is 6.`,
		Example: `  tally confirm show order-17
  tally confirm customer:7 call-81 tokens=1200`,
		Args: arguments(2, -1, "GROUP HOLD [KEY=USED...]"),
	}
	p.completeEndOfHold(c, counter.Confirm)
	return c
}

func (p *program) releaseCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "release GROUP HOLD",
		Short:   "End a hold and undo its change",
		Example: "  tally release show order-17",
	}
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) > 2 { // leaving the amount out would undo what was used, too
			return usagef("release takes no amounts, and undoes the whole hold; to keep a part, run: tally confirm GROUP HOLD KEY=USED")
		}
		return arguments(2, 2, "GROUP HOLD")(c, args)
	}
	p.completeEndOfHold(c, counter.Release)
	return c
}

// completeEndOfHold sets up the flags and action shared by confirm and release.
func (p *program) completeEndOfHold(c *cobra.Command, kind counter.Kind) {
	c.ValidArgsFunction = p.completeGroups
	once := repeatFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if at := slices.IndexFunc(args[2:], lacksValue); at >= 0 {
			return usagef("%q is not KEY=USED; name the counter and the amount that was used, such as tokens=1200", args[2+at])
		}
		p.noteCommaLists(args[2:])
		used, err := parseAssignments(args[2:], false)
		if err != nil {
			return err
		}
		return p.with(func(calls *client.Client) (err error) {
			var result counter.Result
			switch {
			case kind == counter.Release:
				result, err = calls.ReleaseHold(c.Context(), args[0], args[1], once.options()...)
			case len(used) == 0:
				result, err = calls.ConfirmHold(c.Context(), args[0], args[1], once.options()...)
			default:
				result, err = calls.SettleHold(c.Context(), args[0], args[1], used, once.options()...)
			}
			if errors.Is(err, counter.HoldNotFound) {
				return explainMissingHold(err, args[1])
			} else if err != nil {
				return keyedError{err}
			}
			ended := result.Outcomes[0].EndedHolds
			d := document{header: []string{"HOLD", "COUNTERS"}, rows: [][]string{{args[1], strconv.Itoa(ended)}}}
			d.value = changeJSON(&result, counter.Operation{Kind: kind})
			if ended == 0 {
				d.note = "There is no open hold with this ID."
			}
			return p.print(d)
		})
	}
}

// explainMissingHold adds advice to hold_not_found. Its own text blames the time, also if the
// arguments are wrong.
func explainMissingHold(err error, hold string) error {
	if _, notAmount := parseAssignments([]string{hold}, false); notAmount == nil {
		return fmt.Errorf("%w\nIf %s is the amount, put the ID of the hold before it: tally confirm GROUP HOLD KEY=USED", err, hold)
	}
	return fmt.Errorf("%w\nTo list the holds of the group: tally holds GROUP", err)
}
