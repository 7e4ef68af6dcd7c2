package client

import (
	"context"
	"encoding/json/v2"
	"errors"
	"math/big"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"tally/counter"
)

// Timeline reads the past of a group's counters, with their peaks. It includes every change that was
// acknowledged before the call, and needs the role service. If the history lacks a change of the
// range, the error is counter.PositionTooOld, and its EarliestMs is a start that works.
//
// Unless ctx has a deadline, the call can take counter.TimelineTimeout longer than other calls.
func (c *Client) Timeline(ctx context.Context, group string, q counter.TimelineQuery) (counter.Timeline, error) {
	if err := checkNames(group, q.Keys); err != nil {
		return counter.Timeline{}, err
	}
	query, refusal := timelineQuery(q)
	if refusal != nil {
		return counter.Timeline{}, invalid(refusal)
	}
	var t counter.Timeline
	err := c.do(ctx, &request{method: http.MethodGet, path: groupPath(group, "timeline", query), extra: counter.TimelineTimeout, decode: func(r *reply) (err error) {
		t, err = decodeTimeline(r.body, group)
		return err
	}})
	return t, err
}

func timelineQuery(q counter.TimelineQuery) (url.Values, *counter.Error) {
	if q.Since.IsZero() == (q.Last == 0) {
		return nil, counter.Errorf(counter.InvalidRequest, "set either Since or Last").WithParam("since")
	}
	query := url.Values{"since": {q.Since.UTC().Format(time.RFC3339Nano)}, "key": slices.Compact(slices.Sorted(slices.Values(q.Keys)))}
	if q.Last != 0 {
		query.Set("since", q.Last.String())
	}
	if !q.Until.IsZero() {
		query.Set("until", q.Until.UTC().Format(time.RFC3339Nano))
	}
	if q.Step != 0 {
		query.Set("step", q.Step.String())
	}
	if q.Changes != 0 {
		query.Set("changes", strconv.Itoa(q.Changes))
	}
	for _, kind := range q.Types {
		query.Add("type", kind.String())
	}
	return query, nil
}

func decodeTimeline(body []byte, group string) (counter.Timeline, error) {
	var content struct {
		Group       string                     `json:"group"`
		Revision    uint64                     `json:"revision"`
		Since       time.Time                  `json:"since"`
		Until       time.Time                  `json:"until"`
		StepMs      int64                      `json:"stepMs"`
		Counters    map[string]counterTimeline `json:"counters"`
		ChangeCount int64                      `json:"changeCount"`
		Changes     []event                    `json:"changes"`
		NamesHidden bool                       `json:"namesHidden"`
	}
	if err := json.Unmarshal(body, &content); err != nil {
		return counter.Timeline{}, err
	}
	if content.Group != group || content.StepMs <= 0 || content.Counters == nil {
		return counter.Timeline{}, errors.New("it is no timeline of this group")
	}
	t := counter.Timeline{
		Group: group, Revision: content.Revision, Since: content.Since, Until: content.Until, Step: time.Duration(content.StepMs) * time.Millisecond,
		Counters: map[string]counter.CounterTimeline{}, ChangeCount: content.ChangeCount, NamesHidden: content.NamesHidden,
	}
	for key, c := range content.Counters {
		one := counter.CounterTimeline{Start: c.Start, Peak: c.Peak}
		for _, p := range c.Points {
			if p.Added == nil || p.Removed == nil {
				return counter.Timeline{}, errors.New("a point lacks its sums")
			}
			one.Points = append(one.Points, counter.Point(p))
		}
		t.Counters[key] = one
	}
	for i := range content.Changes {
		var e Event
		if err := e.decode(&content.Changes[i]); err != nil {
			return counter.Timeline{}, err
		}
		t.Changes = append(t.Changes, e.Event)
	}
	return t, nil
}

type counterTimeline struct {
	Start  *int64 `json:"start"`
	Peak   int64  `json:"peak"`
	Points []struct {
		Time    time.Time `json:"time"`
		Value   int64     `json:"value"`
		High    int64     `json:"high"`
		Added   *big.Int  `json:"added"`
		Removed *big.Int  `json:"removed"`
	} `json:"points"`
}
