package sim

import (
	"context"
	"fmt"
	"time"

	"tally/internal/testkit/clustertest"
)

// readyLimit limits two waits after the faults are healed: for all nodes to be ready, and for each
// to serve a change and a read.
const readyLimit = 30 * time.Second

// settle waits until the cluster has the members that operators want and each of them serves.
func (w *world) settle() error {
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		why := w.unready()
		if why == "" {
			why = w.mismatch()
		}
		if why == "" {
			break
		}
		if time.Since(start) > readyLimit {
			return fmt.Errorf("%v after all faults were healed, %s", readyLimit, why)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), readyLimit)
	defer cancel()
	if err := w.suite.Probe(ctx); err != nil {
		return fmt.Errorf("all nodes report that they are ready, but %w", err)
	}
	return nil
}

// unready describes a member that is not ready, "" if all are.
func (w *world) unready() string {
	for _, n := range w.nodes() {
		if why := w.unreadyNode(n); why != "" {
			return why
		}
	}
	return ""
}

// unreadyNode returns why a node is not ready, "" if it is. A wrong clock is reported late and does
// no harm here, so it is ignored. So is a slow disk, because its node still serves.
func (w *world) unreadyNode(n *clustertest.Node) string {
	process := n.Process()
	if process == nil {
		return fmt.Sprintf("%s does not run: %v", n.ID, n.Failure())
	}
	for _, check := range process.Cluster().Ready(true) {
		if !check.OK && check.Name != "clock" && check.Name != "disk_speed" {
			return fmt.Sprintf("%s is not ready: %s: %s", n.ID, check.Name, check.Detail)
		}
	}
	return ""
}
