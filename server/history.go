package server

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/fsm"
	"tally/internal/events/history"
	"tally/internal/replication/deadline"
	"tally/internal/replication/storage"
)

// historyDefault is the default of History.
const historyDefault = 24 * time.Hour

// The smallest allowed History and HistoryBytesMax.
const (
	historyMin         = time.Second
	historyBytesMaxMin = 1 << 20
)

func (c *Config) validateHistory() error {
	if c.History != 0 && (c.History < historyMin || c.HistoryBytesMax < historyBytesMaxMin) {
		return fmt.Errorf("history %v or history bytes max %d is too small; use at least %v and %d, or a history of 0 for none", c.History, c.HistoryBytesMax, historyMin, historyBytesMaxMin)
	}
	return nil
}

// openHistory sets n.history, if the node keeps one.
func (n *Node) openHistory(clusterID string) (err error) {
	if n.config.History == 0 {
		return nil
	}
	n.history, err = history.Open(history.Config{
		Retention:    n.config.History,
		BytesMax:     int64(min(n.config.HistoryBytesMax, 1<<60)),
		BestEffort:   !n.config.HistoryChosen,
		ReserveBytes: int64(min(cmp.Or(n.config.DiskReserveBytes, Default().DiskReserveBytes), 1<<58)),
		Files:        n.storage.History,
		FreeBytes:    n.storage.FreeBytes,
		ClusterID:    clusterID,
		LogTimeMs:    func() int64 { return n.machine.TimeMs() },
		Deadlines:    deadline.For(n.config.HeartbeatTimeout),
		Logger:       n.config.Logger.Named("history"),
		Registerer:   n.config.Metrics,
	})
	return err
}

// An heir replays the log of a survivor. If that has a history, the heir completes it for the new
// cluster.
type heir struct {
	machine *fsm.Machine
	history *history.History // nil if there is none
}

func openHeir(survivor *storage.Store) (*heir, error) {
	h := new(heir)
	if files, _ := survivor.History.List(); files == nil {
		h.machine = fsm.NewMachine(fsm.Config{})
		return h, nil
	}
	owner, _, err := survivor.Identity.Load()
	if err != nil {
		return nil, err
	}
	h.history, err = history.Open(history.Config{
		Retention: math.MaxInt64, BytesMax: math.MaxInt64, // the node applies its own limits when it starts
		Files: survivor.History, ClusterID: owner.ClusterID, Logger: hclog.NewNullLogger(),
		LogTimeMs: func() int64 { return h.machine.TimeMs() },
	})
	h.machine = fsm.NewMachine(fsm.Config{Publisher: h.history})
	return h, err
}

// handOver gives the history to the cluster that the machine has begun after the revision last, and
// returns Recovery.History. A failure does not stop the recovery, because the counters matter more.
func (h *heir) handOver(last uint64) string {
	if h.history == nil {
		return ""
	}
	if err := h.history.HandOver(h.machine.ClusterID(), last, h.machine.AppliedIndex()); err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n")
		return "kept only in part: " + first
	}
	if h.machine.EpochOf(last) == 0 {
		return fmt.Sprintf("kept; below cluster level 6, cursors up to revision %d continue only without their tag: 702 for 702-f14d64e6", last)
	}
	return fmt.Sprintf("kept; cursors up to revision %d continue", last)
}

func (n *Node) syncHistory() {
	if n.history != nil {
		n.history.Sync(context.Background())
	}
}
