package httpapi

import (
	"fmt"
	"time"

	"tally/counter"
)

// setQuota tells a caller how much of its call limit is left, in the header fields of
// draft-ietf-httpapi-ratelimit-headers-11, sections 3 and 4:
//
//	RateLimit-Policy: "mutations";q=20;w=5
//	RateLimit: "mutations";r=17;t=3
//
// This means: 20 mutations in any 5 seconds, of which 17 are left for the next 3 seconds. Seconds
// are rounded up as for Retry-After, which must not be less than t (section 6).
func (c *call) setQuota(q *counter.Quota) {
	if q == nil {
		return
	}
	header := c.w.Header()
	header["Ratelimit-Policy"] = []string{fmt.Sprintf("%q;q=%d;w=%d", q.Name, q.CallsMax, int64(q.Window.Seconds()))}
	header["Ratelimit"] = []string{fmt.Sprintf("%q;r=%d;t=%d", q.Name, q.Remaining, retryAfterSeconds(q.RetryAfter))}
}

func (c *call) delayRefusal(err *counter.Error) {
	if err.Code != counter.RateLimited {
		return
	}
	setBusy(c.r, false)
	select {
	case <-time.After(counter.RefusalDelay):
	case <-c.r.Context().Done():
	}
}
