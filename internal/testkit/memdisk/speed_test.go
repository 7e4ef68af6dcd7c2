package memdisk_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/storage"
	"tally/internal/testkit/memdisk"
)

func TestSyncTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		disk.SetSyncTime(time.Second)
		b := disk.Open()
		last := time.Now()
		wantSyncs := func(what string, syncs time.Duration, err error) {
			t.Helper()
			if took := time.Since(last); err != nil || took != syncs*time.Second {
				t.Errorf("%s took %v, %v; want %d syncs", what, took, err, syncs)
			}
			last = time.Now()
		}
		wantSyncs("an append", 1, b.Log.StoreLogs(logs(1, 3)))
		wantSyncs("a read", 0, b.Log.GetLog(1, new(raft.Log)))
		wantSyncs("a compaction", 2, b.Log.DeleteRange(1, 1))
		wantSyncs("a term", 2, b.Stable.SetUint64([]byte("term"), 1))
		wantSyncs("a vote", 2, b.Stable.Set([]byte("vote"), []byte("n1")))
		wantSyncs("the identity", 2, b.Identity.Save(storage.Identity{}))
		wantSyncs("the history", 2, b.History.Write("events", nil))
		sink, err := b.Snapshots.Create(1, 3, 1, raft.Configuration{}, 1, nil)
		must(t, err)
		wantSyncs("a snapshot", 4, sink.Close())
		disk.SetSyncTime(0)
		wantSyncs("an append to a fast disk", 0, b.Log.StoreLogs(logs(4, 4)))
	})
}

func TestStall(t *testing.T) {
	tests := []struct {
		name         string
		afterASecond func(*memdisk.Disk)
		wantTime     time.Duration
		wantEntries  uint64
	}{
		{"passes", func(*memdisk.Disk) {}, 5 * time.Second, 1},
		{"is ended", func(d *memdisk.Disk) { d.Stall(0) }, time.Second, 1},
		{"is extended", func(d *memdisk.Disk) { d.Stall(9 * time.Second) }, 10 * time.Second, 1},
		{"the power fails", (*memdisk.Disk).Crash, time.Second, 0},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, start := memdisk.New(), time.Now()
				disk.Stall(5 * time.Second)
				time.AfterFunc(time.Second, func() { test.afterASecond(disk) })
				must(t, disk.Open().Log.StoreLogs(logs(1, 1)))
				entries := lastIndex(t, disk.Open())
				if took := time.Since(start); took != test.wantTime || entries != test.wantEntries {
					t.Errorf("%d entries after %v, want %d after %v", entries, took, test.wantEntries, test.wantTime)
				}
			})
		})
	}
}
