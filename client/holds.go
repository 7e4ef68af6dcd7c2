package client

import (
	"context"

	"tally/counter"
)

// GetHold reads one hold, and returns an element for each of its counters. The read is linearizable.
// If the hold has ended or never existed, the error is counter.HoldNotFound.
func (c *Client) GetHold(ctx context.Context, group, id string) ([]counter.Hold, error) {
	if err := checkNames(group, nil); err != nil {
		return nil, err
	}
	if err := counter.CheckHold(id); err != nil {
		return nil, invalid(err)
	}
	answer, err := c.Query(ctx, Part{Group: group, Hold: id})
	if err != nil {
		return nil, err
	}
	result := answer.Results[0]
	if result.Err != nil {
		return nil, result.Err
	}
	return result.Hold.Holds, nil
}
