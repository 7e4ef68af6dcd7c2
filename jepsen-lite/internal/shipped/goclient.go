//go:build linux

package shipped

import (
	"context"
	"errors"

	"tally/client"
	"tally/counter"
	"tally/jepsen-lite/history"
)

// goClient is the Go client.
type goClient struct{ *client.Client }

func newGoClient(endpoints []string, options ...client.Option) (library, error) {
	c, err := client.New(endpoints, options...)
	return goClient{c}, err
}

func (c goClient) close() error { return c.Close() }

// awaitIdle returns at once, because the Go clients need little CPU time and can use all cores.
func (goClient) awaitIdle(context.Context) {}

func (c goClient) increase(ctx context.Context, group string, change *history.ReportedChange) {
	var options []client.CallOption
	if change.Excessive {
		options = append(options, client.Max(0))
	}
	ctx = context.WithValue(ctx, tenantKey{}, change.Tenant)
	result, err := c.Increase(ctx, group, map[string]int64{change.Key: change.Delta}, options...)
	if err == nil {
		change.Outcome = history.TypeOK
		for _, outcome := range result.Outcomes {
			change.Value = valueOf(outcome.Counters, change.Key)
		}
		return
	}
	change.Outcome, change.Error = history.TypeFail, err.Error()
	if errors.Is(err, counter.OutcomeUnknown) {
		change.Outcome = history.TypeInfo
	}
	if refusal, ok := errors.AsType[*counter.Error](err); ok {
		change.Code = string(refusal.Code)
	}
}

func valueOf(counters []counter.Counter, key string) int64 {
	for _, c := range counters {
		if c.Key == key {
			return c.Value
		}
	}
	return 0
}

func (c goClient) read(ctx context.Context, group string) (int64, error) {
	reading, err := c.Get(ctx, group)
	return valueOf(reading.Counters, history.BeatKey), err
}

var errSilentEnd = errors.New("the iteration has ended without an error")

func (c goClient) watch(ctx context.Context, group string, show func(int64)) error {
	for event, err := range c.Watch(ctx, group) {
		switch {
		case err != nil:
			return err
		case event.Reset != nil:
			show(valueOf(event.Reset.Counters, history.BeatKey))
		default:
			show(event.Value)
		}
	}
	return errSilentEnd
}

func (c goClient) live(ctx context.Context, group string, show func(int64)) error {
	for result, err := range c.Live(ctx, client.Part{Group: group}) {
		if err != nil {
			return err
		}
		if reading := result.Results[0].Reading; reading != nil {
			show(valueOf(reading.Counters, history.BeatKey))
		}
	}
	return errSilentEnd
}

func (c goClient) consume(ctx context.Context, prefix, cursor string, receive func(history.ReportedPage) bool) error {
	for page, err := range c.Changes(ctx, prefix, client.From(cursor)) {
		if err != nil {
			return err
		}
		if !receive(history.ReportedPage{Steps: stepsOf(page.Events), Cursor: page.Cursor}) {
			return nil
		}
	}
	return errSilentEnd
}

func stepsOf(events []client.Event) (steps []history.Step) {
	for _, e := range events {
		switch {
		case e.Reset != nil && e.Group == "":
			steps = append(steps, history.Step{Clear: true})
		case e.Reset != nil:
			for _, c := range e.Reset.Counters {
				steps = append(steps, history.Step{Key: c.Key, Value: c.Value})
			}
		case e.Kind == counter.Increase:
			steps = append(steps, history.Step{Key: e.Key, Value: e.Delta, Delta: true, User: e.User})
		default:
			steps = append(steps, history.Step{Key: e.Key, Value: e.Value})
		}
	}
	return steps
}
