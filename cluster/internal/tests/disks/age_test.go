package disks_test

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// deletedName is a user, a part of a group ID and a counter key.
const deletedName = "Zenobia.Quillfeather"

// aging is a cluster with the default settings, whose clocks the test moves.
type aging struct {
	*clustertest.Cluster
	t     *testing.T
	ahead atomic.Int64      // of virtual time, in nanoseconds
	ran   atomic.Int64      // the part of ahead in which the monotonic clocks have run too
	dirs  map[string]string // real data directories by node; empty for disks in memory
	likes int64
}

// runAging runs a scenario with real files and that log store, or with disks in memory if store is "".
func runAging(t *testing.T, nodes int, store storage.LogStore, scenario func(t *testing.T, a *aging)) {
	a, root := &aging{dirs: map[string]string{}}, t.TempDir()
	options := clustertest.Options{Nodes: nodes, MonotonicLogs: true, Configure: func(c *server.Config) {
		c.ScaleWithState, c.AppendEntriesMax, c.CommitTimeout = true, 16, 200*time.Millisecond
		c.Clock = func() time.Time { return time.Now().Add(time.Duration(a.ahead.Load())) }
		started := time.Now()
		c.Monotonic = func() time.Duration { return time.Since(started) + time.Duration(a.ran.Load()) }
		if store != "" {
			a.dirs[c.NodeID] = nextDirectory(t, root, a.dirs[c.NodeID])
			c.DataDir, c.LogStore, c.OpenStorage = a.dirs[c.NodeID], store, storage.Open
		}
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		a.Cluster, a.t = c, t
		scenario(t, a)
	})
}

// nextDirectory returns the data directory for a start: a new one, or the copy that cutPower has made.
func nextDirectory(t *testing.T, root, last string) string {
	if last != "" {
		return last
	}
	dir, err := os.MkdirTemp(root, "node") //nolint:usetesting // it must outlive the nodes, which end with the bubble
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// cutPower crashes a node. The crashed process closes real files in good order, so the node continues
// with a copy of them from before that.
func (a *aging) cutPower(n *clustertest.Node) {
	if dir := a.dirs[n.ID]; dir != "" {
		synctest.Wait()
		a.dirs[n.ID] = dir + "+"
		a.must(os.CopyFS(a.dirs[n.ID], os.DirFS(dir)))
		a.must(os.Chmod(a.dirs[n.ID], 0o700))
	}
	n.Crash()
}

func (a *aging) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// pass moves all clocks an hour at a time, and gives the nodes the time to notice each step.
func (a *aging) pass(hours int) {
	for range hours {
		a.run(time.Hour)
	}
}

// run moves the wall clocks and the monotonic clocks, as if the nodes had run for that long.
func (a *aging) run(d time.Duration) {
	a.ahead.Add(int64(d))
	time.Sleep(time.Second) // the nodes read their wall clocks once per second
	a.ran.Add(int64(d))
	time.Sleep(1500 * time.Millisecond)
}

// switchOff cuts the power of all nodes for some time.
func (a *aging) switchOff(d time.Duration) {
	for _, n := range a.Nodes() {
		a.cutPower(n)
	}
	a.ahead.Add(int64(d))
	for _, n := range a.Nodes() {
		n.Start()
	}
	a.WaitAgree()
	time.Sleep(2 * time.Second)
}

func (a *aging) like() {
	a.t.Helper()
	mustIncrease(a.t, a.WaitLeader(), 1)
	a.likes++
}

func (a *aging) do(idempotencyKey, method, path, body string, status int) clustertest.Reply {
	a.t.Helper()
	r := a.WaitLeader().DoWith(map[string]string{"Idempotency-Key": idempotencyKey}, method, strings.ReplaceAll(path, "NAME", deletedName), strings.ReplaceAll(body, "NAME", deletedName))
	if r.Status != status {
		a.t.Fatalf("%s %s: %d %v", method, path, r.Status, r)
	}
	return r
}

// useAndDeleteName puts the name into the log, both snapshots and the history. Then it deletes the name,
// and returns the revision of that. A result for retries and a deduplication ID keep it for another day.
func (a *aging) useAndDeleteName() uint64 {
	// The batch fills more pages of log.bolt than later entries reuse.
	coins := strings.Repeat(`{"op":"increase","group":"wallet:NAME","counters":{"coins":5}},`, 990)
	a.do("", http.MethodPost, "/v1/batch", `{"operations":[`+coins+`
		{"op":"increase","group":"seen","counters":{"NAME":1}},
		{"op":"contribute","group":"live:2","user":"NAME","counters":{"gifts":50}}]}`, http.StatusOK)
	a.pass(13)
	a.like()
	a.do("order-1", http.MethodPost, "/v1/batch", `{"operations":[{"op":"require","group":"seen","all":true,"max":0}]}`, http.StatusConflict)
	a.do("", http.MethodDelete, "/v1/contributions/NAME", "", http.StatusOK)
	deleted := a.do("", http.MethodPost, "/v1/batch", `{"operations":[
		{"op":"once","group":"wallet:NAME","id":"closing","ttl":"24h"},
		{"op":"delete","group":"wallet:NAME","all":true},
		{"op":"delete","group":"seen","all":true}]}`, http.StatusOK)
	a.WaitAgree()
	for _, n := range a.Nodes() {
		found := strings.Join(a.search(n), " ")
		for _, place := range []string{"log", "snapshots", "history", "watch"} {
			if !strings.Contains(found, place) {
				a.t.Fatalf("the test shows nothing about the %s of %s, because the name is only in: %s", place, n.ID, found)
			}
		}
	}
	return deleted.Revision
}

// files returns the content of a node's data directory.
func (a *aging) files(n *clustertest.Node) map[string][]byte {
	synctest.Wait()
	files := map[string][]byte{}
	if dir := a.dirs[n.ID]; dir != "" {
		a.must(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				files[strings.TrimPrefix(path, dir+"/")], err = os.ReadFile(path)
			}
			return err
		}))
		return files
	}
	disk := n.Disk().Copy().Open()
	first, last, _ := n.Disk().Extent()
	for index := max(1, first); index <= last; index++ {
		var entry raft.Log
		a.must(disk.Log.GetLog(index, &entry))
		files["log"] = append(files["log"], entry.Data...)
	}
	snapshots, err := disk.Snapshots.List()
	a.must(err)
	for _, meta := range snapshots {
		_, content, err := disk.Snapshots.Open(meta.ID)
		a.must(err)
		files["snapshots/"+meta.ID], err = io.ReadAll(content)
		a.must(err)
	}
	sizes, err := disk.History.List()
	a.must(err)
	for name, size := range sizes {
		files["history/"+name], err = disk.History.Read(name, 0, size)
		a.must(err)
	}
	return files
}

// search returns the files of a node that contain the name, and "watch" if the node serves it.
func (a *aging) search(n *clustertest.Node) (found []string) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	a.must(err)
	defer decoder.Close()
	files := a.files(n)
	for _, path := range []string{"/v1/watch?prefix=&cursor=0&wait=0s", "/v1/groups/seen/watch?after=1&wait=0s"} {
		files["watch"] = append(files["watch"], n.Do(http.MethodGet, path, "").Body...)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		content := files[name]
		if strings.HasPrefix(name, "history/") {
			if at := bytes.Index(content, []byte("\x28\xb5\x2f\xfd")); at >= 0 { // the first Zstandard frame
				content, err = decoder.DecodeAll(content[at:], nil)
				a.must(err)
			}
		}
		if bytes.Contains(content, []byte(deletedName)) {
			found = append(found, name)
		}
	}
	return found
}

// wantGone checks that no node has the name, and that all data is there after a power cut.
func (a *aging) wantGone() {
	a.t.Helper()
	for _, n := range a.Nodes() {
		if found := a.search(n); found != nil {
			a.t.Errorf("%s has the name in %v", n.ID, found)
		}
	}
	a.switchOff(0)
	wantCount(a.t, a.Cluster, a.likes, a.likes)
	for _, n := range a.Nodes() {
		if found := a.search(n); found != nil {
			a.t.Errorf("after a power cut, %s has the name in %v", n.ID, found)
		}
	}
	if log := a.Log(); strings.Contains(log, "cannot remove old data") || strings.Contains(log, "corrupt") {
		a.t.Errorf("a node has complained:\n%s", log)
	}
}

func TestDeletedNameLeavesAnIdleNode(t *testing.T) {
	runAging(t, 1, "", func(t *testing.T, a *aging) {
		a.useAndDeleteName()
		a.pass(72)
		a.wantGone()
	})
}

// The search covers every byte of real data directories. One node is away when the name is a day old,
// so it needs a snapshot, and each node loses power at another stage.
func TestDeletedNameLeavesTheFiles(t *testing.T) {
	need.Slow(t)
	for _, store := range storage.LogStores() {
		for _, idle := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/idle=%v", store, idle), func(t *testing.T) {
				runAging(t, 3, store, func(t *testing.T, a *aging) {
					a.useAndDeleteName()
					away := a.Others(a.WaitLeader())[0]
					a.cutPower(away)
					for hour := range 72 {
						switch hour {
						case 20, 47, 60:
							leader := a.WaitLeader()
							a.cutPower(leader)
							leader.Start()
							a.WaitLeader()
						case 36:
							away.Start()
						}
						a.pass(1)
						if !idle {
							a.like()
						}
					}
					a.wantGone()
				})
			})
		}
	}
}

// A node loses power during each of the writes that replace old data, and before or after its effect.
func TestPowerCutWhileOldDataIsReplaced(t *testing.T) {
	need.Slow(t)
	for _, op := range []storage.Operation{storage.OpWriteSnapshot, storage.OpCloseSnapshot, storage.OpDeleteRange} {
		for name, fault := range map[string]memdisk.Fault{"hangs": {Hang: true}, "not synced": {Unsynced: true}} {
			t.Run(fmt.Sprint(op, "/", name), func(t *testing.T) {
				runAging(t, 1, "", func(t *testing.T, a *aging) {
					n := a.Node("n1")
					a.useAndDeleteName()
					calls, hours := n.Disk().Calls(op), 0
					n.Disk().Inject(op, fault)
					for ; n.Disk().Calls(op) == calls && hours < 72; hours++ {
						a.pass(1)
					}
					n.Crash()
					n.Disk().Heal()
					n.Start()
					a.WaitLeader()
					a.pass(72 - hours)
					a.wantGone()
				})
			})
		}
	}
}

// The log's day does not follow a shorter history.
func TestFollowerCanLagForADay(t *testing.T) {
	need.Slow(t)
	runAging(t, 3, "", func(t *testing.T, a *aging) {
		for _, n := range a.Nodes() {
			n.Configure(func(c *server.Config) { c.History = time.Minute })
			n.Restart()
		}
		a.pass(30)
		leader := a.WaitLeader()
		away := a.Others(leader)[0]
		a.like()
		a.WaitAgree()
		away.Crash()
		_, needed, _ := away.Disk().Extent()
		a.like()
		a.pass(23)
		if first, _, _ := leader.Disk().Extent(); first <= 1 || first > needed {
			t.Errorf("the leader's log begins at %d, and the follower's ends at %d", first, needed)
		}
		away.Start()
		a.WaitAgree()
	})
}

// Old entries stay if the node needs them to start from its older snapshot.
func TestOldNodeStartsFromItsOlderSnapshot(t *testing.T) {
	runAging(t, 1, "", func(t *testing.T, a *aging) {
		n := a.Node("n1")
		a.like()
		a.pass(12)
		a.like()
		a.run(100 * time.Hour)
		a.pass(2)
		n.Crash()
		if first, _, _ := n.Disk().Extent(); first <= 1 || !n.Disk().CorruptSnapshot() {
			t.Fatalf("the test shows nothing: the log begins at %d", first)
		}
		n.Start()
		a.WaitLeader()
		wantCount(t, a.Cluster, a.likes, a.likes)
	})
}

// If the only snapshot is corrupt, a recovery needs the whole log.
func TestLogStaysUntilThereIsASecondSnapshot(t *testing.T) {
	for _, scales := range []bool{true, false} {
		runAging(t, 1, "", func(t *testing.T, a *aging) {
			n := a.Node("n1")
			n.Configure(func(c *server.Config) { c.ScaleWithState, c.TrailingLogs = scales, 16 })
			n.Restart()
			for range 50 {
				a.like()
			}
			a.switchOff(48 * time.Hour)
			a.pass(3)
			n.Crash()
			if !n.Disk().CorruptSnapshot() {
				t.Fatal("the test shows nothing: the node has taken no snapshot")
			}
			n.Recover()
			n.Start()
			a.WaitLeader()
			wantCount(t, a.Cluster, a.likes, a.likes)
		})
	}
}

// The consumer has had no chance to read its last event, whatever kept the cluster from serving it.
func TestConsumerHasAnHourAfterAnOutage(t *testing.T) {
	const weekend = 60 * time.Hour
	for name, outage := range map[string]func(*aging){
		"no power":       func(a *aging) { a.switchOff(weekend) },
		"no power twice": func(a *aging) { a.switchOff(weekend); a.run(time.Minute); a.switchOff(time.Minute) },
		"clean stop": func(a *aging) {
			for _, n := range a.Nodes() {
				a.must(n.Close())
			}
			a.ahead.Add(int64(weekend))
			for _, n := range a.Nodes() {
				n.Start()
			}
			a.WaitAgree()
		},
		"suspended": func(a *aging) { a.ahead.Add(int64(weekend)); time.Sleep(3 * time.Second) },
		"no quorum": func(a *aging) {
			a.Node("n2").Crash()
			a.Node("n3").Crash()
			time.Sleep(10 * time.Second)
			a.run(weekend)
			a.Node("n2").Start()
			a.Node("n3").Start()
			a.WaitAgree()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runAging(t, 3, "", func(t *testing.T, a *aging) {
				a.WaitAgree()
				a.pass(2)
				consumed := a.WaitLeader().Increase("usage:acme", "calls", 1).Revision
				a.WaitLeader().Increase("usage:acme", "calls", 41)
				a.WaitAgree()
				want := func(when, text string) {
					for _, n := range a.Nodes() {
						r := n.Do(http.MethodGet, fmt.Sprintf("/v1/watch?prefix=usage:&wait=0s&cursor=%d", consumed), "")
						if !bytes.Contains(r.Body, []byte(text)) {
							t.Errorf("%s after the outage, %s answers %v, want %s", when, n.ID, r, text)
						}
					}
				}
				outage(a)
				a.run(59 * time.Minute)
				want("59 minutes", `"delta":41`)
				a.pass(2)
				want("three hours", "position_too_old")
			})
		})
	}
}

// The clock is wrong either before the idle command is due, or while it is.
func TestBriefClockJumpLeavesAnIdleServerAlone(t *testing.T) {
	for _, idle := range []time.Duration{0, 3*time.Hour - 3*time.Second} {
		runAging(t, 1, "", func(t *testing.T, a *aging) {
			n := a.Node("n1")
			a.like()
			time.Sleep(200 * time.Millisecond)
			_, before, _ := n.Disk().Extent()
			a.run(idle)
			a.ahead.Add(int64(8 * time.Hour))
			time.Sleep(3 * time.Second)
			a.ahead.Add(int64(-8 * time.Hour))
			time.Sleep(3 * time.Second)
			if _, last, _ := n.Disk().Extent(); (last > before) != (idle > 0) {
				t.Errorf("after %v without a write, the log has grown by %d entries", idle, last-before)
			}
			ms := time.Now().Add(idle).UnixMilli()
			uuid := fmt.Sprintf("%08x-%04x-7000-8000-000000000001", ms>>16, ms&0xffff)
			a.do(uuid, http.MethodPost, "/v1/groups/a/counters/n/increase", "", http.StatusOK)
		})
	}
}

// A command evicts only 256 results, so an idle leader must propose as many as the table needs.
func TestIdleClusterEmptiesTheIdempotencyTable(t *testing.T) {
	runAging(t, 1, "", func(t *testing.T, a *aging) {
		n := a.Node("n1")
		for i := range 600 {
			n.DoWith(map[string]string{"Idempotency-Key": fmt.Sprint("order-", i)}, http.MethodPost, "/v1/groups/a/counters/n/increase", "")
		}
		hasKeys := func(count int) bool {
			return bytes.Contains(n.Do(http.MethodGet, "/metrics", "").Body, fmt.Appendf(nil, "\ntally_fsm_idempotency_keys %d\n", count))
		}
		a.pass(23)
		if !hasKeys(600) {
			t.Error("results were evicted within a day")
		}
		a.pass(5)
		if !hasKeys(0) {
			t.Error("results are left after 28 hours")
		}
	})
}
