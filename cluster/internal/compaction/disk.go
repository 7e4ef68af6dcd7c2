package compaction

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
)

// diskInterval is how often the free space is checked.
const diskInterval = status.ExchangeInterval / 2

// DiskSpace makes this node refuse mutations before its disk fills up. A node exits if it cannot
// write its log, so nodes with equally large disks would otherwise all exit at once.
type DiskSpace struct {
	NodeID       string
	ReserveBytes uint64
	Measure      func() (freeBytes uint64, err error)
	Logger       hclog.Logger

	freeBytes atomic.Uint64
	full      atomic.Bool  // free space is below ReserveBytes
	reported  atomic.Value // the otherDisks of the last view
}

// otherDisks is what a view says about the disks of the other nodes.
type otherDisks struct {
	// fullVoters lists the other voters whose disks are full, if the cluster needs them for a
	// majority. Further changes could then stop those voters, and the cluster with them. It is nil
	// if no other voter is full, or if a majority is reachable and has space.
	fullVoters []string
	// leaderRefusal is the leader's last reported reason for refusing changes, or "" if it accepts
	// them.
	leaderRefusal string
}

// Refuse returns why this node, as the leader, does not accept mutations, or nil.
func (d *DiskSpace) Refuse() *counter.Error {
	if d.full.Load() && d.freeBytes.Load() == 0 { // see storage.Store.FreeBytes
		return counter.Errorf(counter.DiskFull, "%s has no disk space or no inodes left; free space or add a bigger disk", d.NodeID)
	}
	if d.full.Load() {
		return counter.Errorf(counter.DiskFull, "%s has less than %d MiB of disk left; free space or add a bigger disk", d.NodeID, d.ReserveBytes>>20)
	}
	if ids := d.others().fullVoters; ids != nil {
		return counter.Errorf(counter.DiskFull, "the disks of %s are nearly full, and the cluster would stop without these nodes; free space or add bigger disks", strings.Join(ids, " and "))
	}
	return nil
}

// Readiness reports whether the leader has the disk space to accept changes. A node that does not
// lead forwards changes, so its own disk may be full.
func (d *DiskSpace) Readiness(leads bool) counter.Check {
	check := counter.Check{Name: "disk", OK: true, Detail: fmt.Sprintf("%d MiB free, reserve %d MiB", d.freeBytes.Load()>>20, d.ReserveBytes>>20)}
	if reason := d.RefusalText(leads); reason != "" {
		check.OK, check.Detail = false, reason
	}
	return check
}

// RefusalText returns why the leader refuses changes, or "".
func (d *DiskSpace) RefusalText(leads bool) string {
	if !leads {
		return d.others().leaderRefusal
	}
	if refusal := d.Refuse(); refusal != nil {
		return refusal.Detail
	}
	return ""
}

// Observe records the disk status that the other nodes reported.
func (d *DiskSpace) Observe(view status.View) {
	voters, answers := view.Voters, view.Answers
	full := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return !answers[id].DiskFull })
	missing := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { _, answered := answers[id]; return answered || id == d.NodeID })
	unusable := len(full) + len(missing)
	others := otherDisks{leaderRefusal: d.others().leaderRefusal}
	if answer, answered := answers[view.Leader]; answered {
		others.leaderRefusal = answer.RefusesWrites
	}
	if len(full) > 0 && 2*unusable >= len(voters) {
		others.fullVoters = full
	}
	d.reported.Store(others)
}

// Full reports whether this node's free space was below the reserve at the last check.
func (d *DiskSpace) Full() bool { return d.full.Load() }

// Watch measures the free space until ctx ends.
func (d *DiskSpace) Watch(ctx context.Context) {
	d.check()
	for raftnode.Sleep(ctx, diskInterval) {
		d.check()
	}
}

func (d *DiskSpace) others() otherDisks {
	others, _ := d.reported.Load().(otherDisks)
	return others
}

// check measures the free space.
func (d *DiskSpace) check() {
	free, err := d.Measure()
	if err != nil {
		d.Logger.Warn("cannot measure free disk space, so this node may not notice a full disk; if this repeats, check the disk of the data directory", "error", err)
		return
	}
	d.freeBytes.Store(free)
	full := free < d.ReserveBytes
	switch was := d.full.Swap(full); {
	case full && !was:
		d.Logger.Error("the disk has less free space than --disk-reserve-bytes, so writes are refused while this node is the leader or is needed for a quorum; enlarge the disk or remove other data from it, but delete nothing in the data directory, except the folder old, if you no longer need the data in it", "free_bytes", free, "reserve_bytes", d.ReserveBytes)
	case was && !full:
		d.Logger.Info("the disk has enough free space again", "free_bytes", free)
	}
}
