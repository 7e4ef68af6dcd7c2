package sim

import (
	"fmt"
	"math"
	"strings"
	"syscall"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
)

// faultySyncMax is the longest sync of a disk that need not serve.
const faultySyncMax = 1500 * time.Millisecond

func diskKinds() []kind {
	kinds := []kind{
		{name: "disk-error", inject: func(f *fault) error {
			failure := []error{syscall.EIO, syscall.ENOSPC}[f.random.IntN(2)]
			return endByDisk(f, memdisk.Fault{Err: failure, Done: f.random.IntN(2) == 0, Times: 1}, failure)
		}},
		{name: "disk-hang", inject: func(f *fault) error { return endByDisk(f, memdisk.Fault{Hang: true}, storage.ErrTimeout) }},
		{name: "disk-slow", inject: slowDisk},
		{name: "disk-full", inject: fullDisk},
		{name: "torn-write", inject: tornWrite},
		{name: "power-cut-sending", affects: network | members | leaders, membersMin: 2, inject: powerCutSending},
	}
	for i := range kinds {
		kinds[i].affects |= processes
		if kinds[i].name != "disk-full" {
			kinds[i].affects |= disks
		}
	}
	return kinds
}

// pickWriter returns the leader, whose disk is busiest, or any member.
func (f *fault) pickWriter() *clustertest.Node {
	if leader := f.world.leader(); leader != nil && f.random.IntN(2) == 0 {
		return leader
	}
	return f.pick(1)[0]
}

// endByDisk makes writes to the log fail or hang. The node must end itself.
func endByDisk(f *fault, how memdisk.Fault, want error) error {
	n := f.pickWriter()
	f.begin(nodes{n}, "writes to its log: %v, hang: %t, but done: %t", how.Err, how.Hang, how.Done)
	done := f.world.expectEnd(n.ID)
	f.heal(func() {
		f.world.healDisk(n)
		f.world.start(n)
		done()
	})
	n.Disk().Inject(storage.OpStoreLogs, how)
	if how.Hang {
		time.Sleep(f.world.plan.storageTimeout())
	}
	if err := f.awaitEnd(n, want); err != nil {
		return err
	}
	f.hold()
	return nil
}

func slowDisk(f *fault) error {
	n := f.pickWriter()
	delay := between(f.random, 10*time.Millisecond, faultySyncMax)
	f.begin(nodes{n}, "every sync takes %v", delay)
	// Terms count too, because a disk that is this slow can keep an election from ending.
	writes := func() int { return n.Disk().Calls(storage.OpStoreLogs) + n.Disk().Calls(storage.OpSetUint64) }
	before := writes()
	f.slow(n, delay)
	f.hold()
	return f.await("a write of entries or a term", func() bool {
		slow := writes() - before
		if slow > 0 {
			f.prove("%d writes were slow", slow)
		}
		return slow > 0
	})
}

func fullDisk(f *fault) error {
	n := f.pickWriter()
	f.begin(nodes{n}, "its disk has 1 MiB left")
	f.heal(func() { n.Disk().SetFreeBytes(math.MaxUint64) })
	n.Disk().SetFreeBytes(1 << 20)
	err := f.await("it reports a full disk", func() bool {
		ok, detail := n.Ready("disk")
		// Only a leader fails the disk check. Followers just report their free space.
		full := !ok || strings.HasPrefix(detail, "1 MiB free")
		if full {
			f.prove("%s", detail)
		}
		return full
	})
	f.hold()
	return err
}

// tornWrite cuts the power during a write to the log.
func tornWrite(f *fault) error {
	n := f.pickWriter()
	f.begin(nodes{n}, "its power fails while it writes to its log")
	f.heal(func() {
		f.world.healDisk(n)
		f.world.start(n)
	})
	before := n.Disk().Calls(storage.OpStoreLogs)
	n.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Torn: true, Hang: true})
	if err := f.await("a write to its log", func() bool { return n.Disk().Calls(storage.OpStoreLogs) > before }); err != nil {
		return err
	}
	n.Crash()
	f.prove("it was writing")
	f.hold()
	return nil
}

// powerCutSending cuts the leader's power after it has sent entries, and before it has synced them.
// The entries reach just enough followers for a majority with the leader, and the others then
// continue without those. If the leader had counted its own copy, acknowledged changes would be
// lost.
func powerCutSending(f *fault) error {
	leader, err := f.leader()
	if err != nil {
		return err
	}
	followers := without(f.shuffled(), leader)
	half := (len(followers) + 1) / 2
	reached, missed := followers[:half], followers[half:]
	f.begin(f.world.nodes(), "%s loses power after it has sent entries to %d of the others, before it has synced them", leader.ID, half)
	for _, n := range f.world.nodes() {
		f.heal(func() { f.world.start(n) })
	}
	f.heal(func() { f.world.healDisk(leader) })
	for _, n := range missed {
		n.Kill()
	}
	before := leader.Disk().Calls(storage.OpStoreLogs)
	// A follower gets only one message before the leader has synced. If that has a single entry, a torn
	// write can leave the leader with as much.
	torn := f.random.IntN(2) == 0 && f.world.plan.AppendEntriesMax != 1
	leader.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Torn: torn, Hang: true})
	err = f.await("a follower has more entries than the leader", func() bool {
		return leader.Disk().Calls(storage.OpStoreLogs) > before && lastIndex(reached[0]) > lastIndex(leader)
	})
	if err != nil {
		return err
	}
	time.Sleep(between(f.random, 0, 300*time.Millisecond)) // for acknowledgements that come too early
	leader.Crash()
	sent, kept := lastIndex(reached[0]), lastIndex(leader)
	if sent <= kept {
		return fmt.Errorf("no effect: its log ends at %d, and that of %s at %d", kept, reached[0].ID, sent)
	}
	f.prove("%s had sent entries up to %d to %s, and kept them up to %d", leader.ID, sent, reached[0].ID, kept)
	for _, n := range reached {
		n.Kill()
	}
	f.world.healDisk(leader)
	for _, n := range f.others(reached...) {
		f.world.start(n)
	}
	if len(missed) == len(reached) { // an odd number of members, so a majority runs
		_, err = f.leader()
	}
	f.hold()
	return err
}

// lastIndex returns the index of the last entry on a node's disk.
func lastIndex(n *clustertest.Node) uint64 {
	_, last, snapshot := n.Disk().Extent()
	return max(last, snapshot)
}
