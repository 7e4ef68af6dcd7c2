package client

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"tally/counter"
)

// DeleteGroups deletes all groups whose IDs start with prefix, which must not be empty. It needs one
// request for each 1,000 groups or counters, so others see some groups deleted before the rest. A
// group that is created meanwhile may be deleted or not. A request whose reply was lost is repeated,
// and its first attempt can still take effect after DeleteGroups has returned.
//
// The client's timeout limits the time without an answer, not the whole call.
//
// It returns how many groups were certainly deleted. After counter.OutcomeUnknown there can be more:
// call it again to delete the rest.
func (c *Client) DeleteGroups(ctx context.Context, prefix string) (deleted int, err error) {
	return c.deleteGroups(ctx, url.Values{"prefix": {prefix}})
}

// DeleteAllGroups is DeleteGroups for every group.
func (c *Client) DeleteAllGroups(ctx context.Context) (deleted int, err error) {
	return c.deleteGroups(ctx, url.Values{"all": {"true"}})
}

func (c *Client) deleteGroups(ctx context.Context, query url.Values) (deleted int, _ error) {
	begun, answered := false, time.Now()
	for {
		count, next, err := c.deletePage(ctx, query)
		if errors.Is(err, counter.OutcomeUnknown) && time.Since(answered) < c.config.timeout && sleep(ctx, backoff(0, backoffMin, backoffMax)) {
			begun = true
			continue // deleting the same groups again is harmless
		}
		if err != nil && begun {
			err = withCause(ctx, counter.Errorf(counter.OutcomeUnknown, "%d groups were deleted, and others may be; call it again to delete the rest: %v", deleted, err))
		}
		deleted += count
		if err != nil || next == "" {
			return deleted, err
		}
		begun, answered = true, time.Now()
		query.Set("cursor", next)
	}
}

// deletePage deletes one page of groups. It returns the next page's cursor, or "" after the last
// page.
func (c *Client) deletePage(ctx context.Context, query url.Values) (deleted int, next string, err error) {
	err = c.do(ctx, &request{method: http.MethodDelete, path: "/v1/groups?" + query.Encode(), changes: true, decode: func(r *reply) error {
		var content struct {
			DeletedGroups *int   `json:"deletedGroups"`
			Next          string `json:"next"`
		}
		if err := json.Unmarshal(r.body, &content); err != nil {
			return err
		}
		if content.DeletedGroups == nil {
			return fmt.Errorf("the field \"deletedGroups\" is missing")
		}
		deleted, next = *content.DeletedGroups, content.Next
		return nil
	}})
	return deleted, next, err
}
