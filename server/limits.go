package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"tally/cluster"
	"tally/counter"
	"tally/internal/overload/ratelimit"
)

// openLimits creates the call limits of users, except for those that are turned off. Their names
// appear in the header RateLimit-Policy and in metrics.
func (n *Node) openLimits() error {
	for _, l := range []struct {
		limit    **cluster.Limit
		name     string
		callsMax int
	}{
		{&n.limits.Mutations, "mutations", n.config.UserMutationsMax},
		{&n.limits.Reads, "reads", n.config.UserReadsMax},
		{&n.limits.StaleReads, "stale-reads", n.config.UserReadsMax},
	} {
		if l.callsMax == 0 {
			continue
		}
		window := n.config.UserCallsWindow
		limiter, err := ratelimit.New(ratelimit.Config{CallsMax: l.callsMax, Window: window})
		if err != nil {
			return err
		}
		*l.limit = &cluster.Limit{Limiter: limiter, Full: counter.Quota{Name: l.name, CallsMax: l.callsMax, Window: window, Remaining: l.callsMax}}
		users := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "tally_ratelimit_users",
			Help:        "Users whose recent calls are counted for the rate limit.",
			ConstLabels: prometheus.Labels{"limit": l.name},
		}, func() float64 { return float64(limiter.Users()) })
		if err := n.config.Metrics.Register(users); err != nil {
			return err
		}
	}
	return nil
}
