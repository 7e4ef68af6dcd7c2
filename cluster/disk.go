package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
)

const (
	// diskInterval is how often the free space is checked.
	diskInterval = time.Second
	// diskResignInterval is the minimum time between a node's leadership transfers for lack of disk
	// space. Otherwise leadership could keep moving between nodes that all refuse changes.
	diskResignInterval = 10 * time.Second
)

// diskSpace makes this node refuse mutations and transfer leadership before its disk fills up. A
// node exits if it cannot write its log, so nodes with equally large disks would otherwise all exit
// at once.
type diskSpace struct {
	config    *Config
	logger    hclog.Logger
	freeBytes atomic.Uint64
	full      atomic.Bool // free space is below Config.DiskReserveBytes
	// fullVoters lists the other voters whose disks are full, if the cluster needs them for a
	// majority. Further changes could then stop those voters, and the cluster with them. It is nil
	// if no other voter is full, or if a majority is reachable and has space.
	fullVoters atomic.Pointer[[]string]
	// leaderRefusal is the leader's last reported reason for refusing changes, or "" if it accepts
	// them.
	leaderRefusal atomic.Pointer[string]
	// worthResigning is true if a majority runs and may have disk space without counting this
	// node. If not, a new leader would refuse changes too, and elections would only use up more
	// space.
	worthResigning atomic.Bool
	// reportedFull lists all other voters whose disks are full.
	reportedFull atomic.Pointer[[]string]
}

// refuse returns why this node, as the leader, does not accept mutations, or nil.
func (d *diskSpace) refuse() *counter.Error {
	if d.full.Load() {
		return counter.Errorf(counter.DiskFull, "%s has less than %d MiB of disk left; free space or add a bigger disk", d.config.NodeID, d.config.DiskReserveBytes>>20)
	}
	if ids := d.fullVoters.Load(); ids != nil {
		return counter.Errorf(counter.DiskFull, "the disks of %s are nearly full, and the cluster would stop without these nodes; free space or add bigger disks", strings.Join(*ids, " and "))
	}
	return nil
}

// readiness reports whether the leader has the disk space to accept changes. A node that does not
// lead forwards changes, so its own disk may be full.
func (d *diskSpace) readiness(leads bool) counter.Check {
	check := counter.Check{Name: "disk", OK: true, Detail: fmt.Sprintf("%d MiB free, reserve %d MiB", d.freeBytes.Load()>>20, d.config.DiskReserveBytes>>20)}
	if reason := d.refusalText(leads); reason != "" {
		check.OK, check.Detail = false, reason
	}
	return check
}

// refusalText returns why the leader refuses changes, or "".
func (d *diskSpace) refusalText(leads bool) string {
	if !leads {
		if reason := d.leaderRefusal.Load(); reason != nil {
			return *reason
		}
		return ""
	}
	if refusal := d.refuse(); refusal != nil {
		return refusal.Detail
	}
	return ""
}

// observe records the disk status that the other nodes reported.
func (d *diskSpace) observe(leader string, voters []string, answers map[string]nodeInfo, running func(id string) bool) {
	if answer, answered := answers[leader]; answered {
		d.leaderRefusal.Store(&answer.RefusesWrites)
	}
	full := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return !answers[id].DiskFull })
	missing := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { _, answered := answers[id]; return answered || id == d.config.NodeID })
	unusable := len(full) + len(missing)
	d.reportedFull.Store(&full)
	down := slices.DeleteFunc(missing, running) // another leader may reach the running voters
	d.worthResigning.Store(2*(len(full)+len(down)+1) < len(voters))
	if len(full) == 0 || 2*unusable < len(voters) {
		d.fullVoters.Store(nil)
		return
	}
	d.fullVoters.Store(&full)
}

// badSuccessor reports whether the voter would refuse changes as the leader, while others would
// accept them.
func (d *diskSpace) badSuccessor(id string) bool {
	full := d.reportedFull.Load()
	return full != nil && slices.Contains(*full, id) && d.worthResigning.Load()
}

// watch checks the disk until ctx ends.
func (d *diskSpace) watch(ctx context.Context, m *membership) {
	var resigned time.Time
	for {
		// The node resigns if its own disk is full, or if its majority needs a full disk. It tries
		// repeatedly: it can be elected in that state, and a transfer can fail.
		refuses := d.check() || d.fullVoters.Load() != nil
		if refuses && m.raft.ready() && d.worthResigning.Load() && time.Since(resigned) >= diskResignInterval && d.resign(ctx, m) {
			resigned = time.Now()
		}
		if !sleep(ctx, diskInterval) {
			return
		}
	}
}

// resign makes another voter the leader and reports whether that succeeded. It takes no
// longer than diskInterval, so that free space is noticed soon.
func (d *diskSpace) resign(ctx context.Context, m *membership) bool {
	if len(m.raft.voters()) < 2 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, diskInterval)
	defer cancel()
	if err := m.serve(ctx, membershipRequest{Action: actionTransfer}); err != nil {
		d.logger.Warn("cannot transfer leadership", "error", err)
		return false
	}
	return true
}

// check measures the free space and reports whether the disk is full.
func (d *diskSpace) check() bool {
	free, err := d.config.Storage.FreeBytes()
	if err != nil {
		d.logger.Warn("cannot measure free disk space", "error", err)
		return false
	}
	d.freeBytes.Store(free)
	full := free < d.config.DiskReserveBytes
	switch was := d.full.Swap(full); {
	case full && !was:
		d.logger.Error("disk is nearly full; mutations are refused", "free_bytes", free, "reserve_bytes", d.config.DiskReserveBytes)
	case was && !full:
		d.logger.Info("disk has room again", "free_bytes", free)
	}
	return full
}
