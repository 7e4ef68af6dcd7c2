package client

import (
	"net/http"

	"tally/client/internal/flow"
)

// Limits of the queue.
const (
	EagerRequests = flow.EagerRequests
	RequestsMax   = flow.RequestsMax

	ConnectionsMax = connectionsMax
)

// Room returns how many requests the open files allow.
func (c *Client) Room() int { return c.room() }

// Transport returns the transport, which must be a standard one.
func (c *Client) Transport() *http.Transport { return c.http.Transport.(*http.Transport) }
