//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tally/jepsen-lite/internal/proc"
)

const (
	// stallTime is longer than the wait after which a node skips.
	stallTime = time.Second
	// resumeTime lets the stalled watches take their turns.
	resumeTime = 500 * time.Millisecond
)

// skipWatchers stalls the audience until a node counts a skip. One stall may not be enough: watchers
// are sometimes away, and another fault can kill their node.
func skipWatchers(i *Injection) error {
	i.Begin(nil, "the group watches of users wait while a backlog grows")
	i.Heal(i.Cluster.ResumeAudience)
	ctx, cancel := context.WithTimeout(i.Context, surgeTimeout)
	defer cancel()
	counts := skipCounts{}
	counts.update(ctx, i.Cluster)
	for stalls := 1; ctx.Err() == nil; stalls++ {
		if err := stallAudience(ctx, i); err != nil {
			return err
		}
		if skips := counts.update(ctx, i.Cluster); skips > 0 {
			i.Prove("the nodes skipped %d backlogs after stall %d", skips, stalls)
			return nil
		}
	}
	return fmt.Errorf("no effect within %v: no node skipped a backlog", surgeTimeout)
}

// stallAudience makes the watches of users wait while a backlog grows, and then lets them continue.
func stallAudience(ctx context.Context, i *Injection) error {
	if err := errors.Join(i.Cluster.StallAudience(), i.Sleep(stallTime)); err != nil {
		return err
	}
	if err := i.suite.MakeBacklog(ctx, i.Rand); err != nil {
		return err
	}
	return errors.Join(i.Cluster.ResumeAudience(), i.Sleep(resumeTime))
}

// skipCounts has the number of skips that each machine's node reported last.
type skipCounts map[*proc.Machine]int

// update asks the nodes, and returns a lower bound of their new skips. A restart resets a node's count.
func (c skipCounts) update(ctx context.Context, cluster *proc.Cluster) (added int) {
	for _, m := range cluster.Machines() {
		metrics, err := m.Metrics(ctx)
		if err != nil {
			continue // another fault has hit the node
		}
		count := int(metrics["tally_http_watch_skips_total"])
		if before, known := c[m]; known {
			added += max(0, count-before)
		}
		c[m] = count
	}
	return added
}
