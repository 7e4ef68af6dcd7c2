package client

import "time"

// WhenStalled calls report when no node has served a watch or [Client.Changes] for the client's
// timeout. They keep trying, so use it to log why nothing arrives. report is called once for each
// outage, by the loop's goroutine, with the last failure.
func WhenStalled(report func(reason error)) WatchOption {
	return func(o *watchOptions) { o.stalled = report }
}

// A stall is the time since the last reply of a subscription.
type stall struct {
	report   func(error) // may be nil
	since    time.Time   // of the first failure
	reported bool
}

func (s *stall) failed(reason error, timeout time.Duration) {
	if s.since.IsZero() {
		s.since = time.Now()
	}
	if s.report != nil && !s.reported && time.Since(s.since) >= timeout {
		s.reported = true
		s.report(reason)
	}
}

func (s *stall) end() { *s = stall{report: s.report} }
