package client

import (
	"net/http"
	"strconv"
	"time"
)

// A page ends with the revision that brings it to pageEvents. So does the response to a poll, unless
// it asks for more. sdk/js/src/subscribe/pagesize.js has the same rules.
const (
	pageEvents    = 512
	pollEventsMax = 4096
)

// nextPollHeader returns the header of the poll after one that has brought so many events, or nil. A
// consumer with a backlog asks for as many as its link carries in half an attempt.
func (c *Client) nextPollHeader(events int, took time.Duration) http.Header {
	perSecond := float64(events) / max(took, time.Millisecond).Seconds()
	fitting := int(min(perSecond*c.config.attemptTimeout.Seconds()/2, pollEventsMax))
	if events < pageEvents || fitting <= pageEvents {
		return nil
	}
	return http.Header{"Prefer": {"events=" + strconv.Itoa(fitting)}}
}

// splitPages divides the events of a response, which have their cursors, into at least one page.
func splitPages(events []Event, position string) (pages []ChangePage) {
	start := 0
	for i := range events {
		if i-start >= pageEvents && events[i].Revision != events[i-1].Revision {
			pages = append(pages, ChangePage{Events: events[start:i:i], Cursor: events[i-1].Cursor})
			start = i
		}
	}
	return append(pages, ChangePage{Events: events[start:], Cursor: position})
}
