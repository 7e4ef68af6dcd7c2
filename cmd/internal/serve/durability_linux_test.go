package serve

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/launch"
	"tally/internal/replication/storage"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// TestAcknowledgedChangesAreOnTheDisksOfAMajority: between sending a change and its
// acknowledgement, a majority of the nodes has started and finished a sync of its log,
// as strace shows. No other change is in flight, so the syncs belong to this one.
func TestAcknowledgedChangesAreOnTheDisksOfAMajority(t *testing.T) {
	need.Slow(t)
	if out, err := exec.Command("strace", "-qq", "-o", os.DevNull, "true").CombinedOutput(); err != nil {
		need.Missing(t, "strace is missing or not permitted: %v %s", err, out)
	}
	for _, store := range storage.LogStores() {
		t.Run(string(store), func(t *testing.T) { testDurability(t, store) })
	}
}

// syncsNeeded is the number of syncs that make a batch durable. Bolt syncs the data
// pages and then the meta page.
var syncsNeeded = map[storage.LogStore]int{storage.LogStoreBolt: 2, storage.LogStoreWAL: 1}

func testDurability(t *testing.T, store storage.LogStore) {
	const changes = 20
	nodes := startTraced(t, store)
	for _, n := range nodes {
		await.True(t, n.id+" to be ready", func() bool { return status(n.url+"/readyz") == http.StatusOK })
	}
	type window struct{ sent, acknowledged time.Time }
	var windows []window
	for i := range changes {
		target := nodes[i%len(nodes)].url // the leader, and followers that forward the change
		sent := time.Now()
		answer(t, http.MethodPost, target+"/v1/groups/g/counters/likes/increase")
		windows = append(windows, window{sent, time.Now()})
		for _, n := range nodes {
			await.True(t, n.id+" to have the change", func() bool {
				return strings.Contains(answer(t, http.MethodGet, n.url+"/v1/groups/g/counters?consistency=stale"), fmt.Sprintf(`"likes":%d}`, i+1))
			})
		}
	}
	syncs := make([][]syncCall, len(nodes))
	for i, n := range nodes {
		syncs[i] = n.stop(t)
	}
	for i, w := range windows {
		synced, counts := 0, make([]int, len(nodes))
		for j := range nodes {
			for _, call := range syncs[j] {
				if call.began.After(w.sent) && call.ended.Before(w.acknowledged) {
					counts[j]++
				}
			}
			if counts[j] >= syncsNeeded[store] {
				synced++
			}
		}
		if synced <= len(nodes)/2 {
			t.Errorf("change %d was acknowledged after %v syncs of the logs; want at least %d on a majority", i+1, counts, syncsNeeded[store])
		}
	}
}

// traced is a node whose syncs strace records.
type traced struct {
	*exec.Cmd
	id, url, trace string
}

func startTraced(t *testing.T, store storage.LogStore) (traces []*traced) {
	t.Helper()
	dir := t.TempDir()
	nodes, err := launch.Nodes(dir, 3, 0, os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes {
		n := &traced{id: node.ID, url: node.URL(), trace: filepath.Join(dir, node.ID+".trace")}
		// With -D the node is the child of this process, so that it gets the signals.
		n.Cmd = exec.Command("strace", "-D", "-f", "-qq", "-y", "-ttt", "-T", "-e", "trace=fsync,fdatasync", "-o", n.trace)
		n.Args = append(append(n.Args, node.Command...), "--log-store", string(store),
			// Tracing is slow, so all timeouts are long.
			"--heartbeat-timeout", "3s", "--election-timeout", "3s", "--leader-lease-timeout", "2s", "--request-timeout", "30s")
		n.Env = append(os.Environ(), asProcess+"=1")
		n.Stderr = new(strings.Builder)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Process.Kill() }) // in case the test fails before it stops the node
		traces = append(traces, n)
	}
	return traces
}

// stop stops the node and returns the syncs of its log. Wait returns when standard error
// is closed, so strace has then written everything.
func (n *traced) stop(t *testing.T) []syncCall {
	t.Helper()
	if err := n.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := n.Wait(); err != nil {
		t.Fatalf("%s: %v\n%s", n.id, err, n.Stderr)
	}
	file, err := os.Open(n.trace)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	return readTrace(t, file)
}

// syncCall is a successful call of fsync(2) or fdatasync(2) on a log.
type syncCall struct{ began, ended time.Time }

// A line of a trace has the thread, the Unix time, and a call. A call is split into two
// lines if another thread made one at the same time.
//
//	1714 1795402203.123456 fdatasync(9</data/log.bolt>) = 0 <0.000214>
//	1714 1795402203.123456 fdatasync(9</data/log.bolt> <unfinished ...>
//	1714 1795402203.123670 <... fdatasync resumed>) = 0 <0.000214>
var traceLine = regexp.MustCompile(`^(\d+) +(\d+)\.(\d{6}) (?:f(?:data)?sync\(\d+<([^>]*)>|<\.\.\. f(?:data)?sync resumed>)(.*)$`)

var traceResult = regexp.MustCompile(`\) += 0 <(\d+\.\d+)>$`)

func readTrace(t *testing.T, trace io.Reader) (calls []syncCall) {
	t.Helper()
	type begun struct {
		at   time.Time
		path string
	}
	pending := make(map[string]begun) // by thread
	lines := bufio.NewScanner(trace)
	for lines.Scan() {
		part := traceLine.FindStringSubmatch(lines.Text())
		if part == nil {
			continue // a signal or the end of a thread
		}
		seconds, _ := strconv.ParseInt(part[2], 10, 64) // the expression matches only digits
		micros, _ := strconv.ParseInt(part[3], 10, 64)
		thread, at := part[1], time.Unix(seconds, micros*1000)
		call, resumed := pending[thread]
		if !resumed {
			call = begun{at, part[4]}
		}
		delete(pending, thread)
		if strings.HasSuffix(part[5], "<unfinished ...>") {
			pending[thread] = call
		}
		result := traceResult.FindStringSubmatch(part[5])
		if result == nil {
			continue // unfinished or failed
		}
		took, err := time.ParseDuration(result[1] + "s")
		if err != nil {
			t.Fatalf("%s: %v", lines.Text(), err)
		}
		if strings.HasSuffix(call.path, "/log.bolt") || strings.Contains(call.path, "/log.wal/") && strings.HasSuffix(call.path, ".wal") {
			calls = append(calls, syncCall{call.at, call.at.Add(took)})
		}
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	return calls
}

func TestReadTrace(t *testing.T) {
	const trace = `7 1000.000001 fdatasync(9</d/log.bolt>) = 0 <0.000010>
7 1000.000100 fdatasync(9</d/log.bolt> <unfinished ...>
8 1000.000200 fsync(5</d/stable.bolt>) = 0 <0.000010>
8 1000.000300 fsync(6</d/log.wal/00-1.wal> <unfinished ...>
7 1000.000400 <... fdatasync resumed>) = 0 <0.000290>
8 1000.000500 <... fsync resumed>) = -1 EIO (Input/output error) <0.000190>
9 1000.000600 +++ exited with 0 +++
8 1000.000700 fdatasync(9</d/log.bolt>) = 0 <0.000010>
9 1000.000800 fdatasync(9</d/log.bolt> <unfinished ...>`
	at := func(micros int64) time.Time { return time.Unix(1000, micros*1000) }
	want := []syncCall{{at(1), at(11)}, {at(100), at(390)}, {at(700), at(710)}}
	got := readTrace(t, strings.NewReader(trace))
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func status(url string) int {
	response, err := http.Get(url)
	if err != nil {
		return 0
	}
	_ = response.Body.Close()
	return response.StatusCode
}
