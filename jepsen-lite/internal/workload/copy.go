package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"

	"tally/jepsen-lite/history"
)

// groupCopy is a watcher's copy of all groups with a prefix. It is built as
// docs/internals/events.md says: from a list of the groups, and from the events after a position
// that is older than the list.
type groupCopy struct {
	groups map[string]map[string]int64
	listed map[string]uint64 // the modRevision of each group in the list
	// complete is the revision from which the copy is consistent. Before that, parts of the list
	// can be newer than the events that the watcher has received.
	complete uint64
	sums     bool // increases and decreases are applied by their deltas, not by their values
}

func (w *watcher) newCopy() *groupCopy {
	return &groupCopy{groups: map[string]map[string]int64{}, listed: map[string]uint64{}, sums: w.consumer}
}

// listLimit is small, so that a list has several pages.
const listLimit = 5

// beginCopy starts a new copy by listing the groups, if a prefix watcher has no copy yet or its
// position is too old.
func (w *watcher) beginCopy(ctx context.Context, node Node) error {
	if !w.form.Prefix() || w.position != "" && !w.tooOld {
		return nil
	}
	var start struct {
		Cursor string `json:"cursor"`
	}
	if err := w.getJSON(ctx, node, "/v1/watch?wait=0s&prefix="+url.QueryEscape(w.prefix), &start); err != nil {
		return err
	}
	if _, err := history.RevisionOf(start.Cursor); err != nil {
		return w.recordMalformed(node, w.form, fmt.Errorf("the cursor is %q", start.Cursor))
	}
	list := w.newCopy()
	for cursor, more := "", true; more; more = cursor != "" {
		query := url.Values{"prefix": {w.prefix}, "counters": {"true"}, "limit": {strconv.Itoa(listLimit)}}
		if cursor != "" {
			query.Set("cursor", cursor)
		}
		var page struct {
			Revision uint64 `json:"revision"`
			Groups   []struct {
				Group       string           `json:"group"`
				ModRevision uint64           `json:"modRevision"`
				Counters    map[string]int64 `json:"counters"`
			} `json:"groups"`
			Next string `json:"next"`
		}
		if err := w.getJSON(ctx, node, "/v1/groups?"+query.Encode(), &page); err != nil {
			return err
		}
		list.complete = max(list.complete, page.Revision)
		for _, g := range page.Groups {
			list.groups[g.Group], list.listed[g.Group] = g.Counters, g.ModRevision
			list.complete = max(list.complete, g.ModRevision)
		}
		cursor = page.Next
	}
	m := history.Message{Watcher: w.name, Node: node.ID, Form: w.form, Position: start.Cursor, Listed: true}
	if !w.began {
		m.Prefix = &w.prefix
	}
	w.send(m)
	w.began, w.position, w.copy = true, m.Position, list
	return nil
}

// getJSON decodes the reply to a request.
func (w *watcher) getJSON(ctx context.Context, node Node, path string, content any) error {
	ctx, cancel := context.WithTimeout(ctx, w.suite.config.Timeout)
	defer cancel()
	response, err := w.get(ctx, node, path, "application/json")
	if err != nil {
		return err
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return err
	}
	return json.Unmarshal(body, content)
}

// apply applies the events of a message, except for those that the list already includes.
func (c *groupCopy) apply(events []history.Event) {
	for i := range events {
		e := &events[i]
		if e.Revision <= c.listed[e.Group] || e.Type == string(history.Once) {
			continue
		}
		if c.groups[e.Group] == nil {
			c.groups[e.Group] = map[string]int64{}
		}
		switch {
		case e.Value == nil:
			delete(c.groups[e.Group], e.Key)
		case c.sums && e.Delta != nil && e.Type == string(history.Decrease):
			c.groups[e.Group][e.Key] -= *e.Delta
		case c.sums && e.Delta != nil:
			c.groups[e.Group][e.Key] += *e.Delta
		default:
			c.groups[e.Group][e.Key] = *e.Value
		}
		if len(c.groups[e.Group]) == 0 {
			delete(c.groups, e.Group)
		}
	}
}

// content returns the groups with their counters, sorted by key.
func (c *groupCopy) content() map[string][]history.Counter {
	content := make(map[string][]history.Counter, len(c.groups))
	for name, counters := range c.groups {
		list := make([]history.Counter, 0, len(counters))
		for key, value := range counters {
			list = append(list, history.Counter{Key: key, Value: value})
		}
		history.SortCounters(list)
		content[name] = slices.Clip(list)
	}
	return content
}
