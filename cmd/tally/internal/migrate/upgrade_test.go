//go:build upgrade

package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tally/client"
	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

const (
	oldCommit = "5a8013ed6cc364a3bd65ef419e235a2aa42d12dd"
	// patience is long, so that a busy machine does not fail the test.
	patience = 2 * time.Minute
)

// TestRealCluster migrates clusters of the program that oldCommit builds.
func TestRealCluster(t *testing.T) {
	const root = "../../../.."
	if exec.Command("git", "-C", root, "cat-file", "-e", oldCommit+"^{commit}").Run() != nil {
		need.Missing(t, "the history lacks commit %.7s", oldCommit)
	}
	work := t.TempDir()
	older, newer, source := filepath.Join(work, "old"), filepath.Join(work, "tally"), filepath.Join(work, "source")
	run(t, root+"/scripts/sources.sh", oldCommit, source)
	run(t, "go", "build", "-C", source, "-o", older, "./cmd/node")
	run(t, "go", "build", "-C", root, "-o", newer, "./cmd/tally")
	for _, s := range []scenario{
		{logStore: "boltdb", end: syscall.SIGTERM},
		{logStore: "boltdb", end: syscall.SIGKILL, snapshots: true},
		{logStore: "wal", end: syscall.SIGTERM, snapshots: true},
		{logStore: "wal", end: syscall.SIGKILL},
	} {
		t.Run(fmt.Sprintf("%s %v snapshots=%v", s.logStore, s.end, s.snapshots), func(t *testing.T) {
			t.Parallel()
			s.run(t, older, newer)
		})
	}
}

type scenario struct {
	logStore  string
	end       syscall.Signal
	snapshots bool
}

func (s scenario) run(t *testing.T, older, newer string) {
	nodes, err := launch.Nodes(t.TempDir(), 3, 0, older)
	must(t, err)
	flags := []string{"--log-store", s.logStore, "--disk-reserve-bytes", "0"}
	for _, n := range nodes {
		n.Command = append(n.Command, flags...)
		if s.snapshots {
			n.Command = append(n.Command, "--snapshot-interval", "50ms", "--snapshot-threshold", "10", "--trailing-logs", "5")
		}
		t.Cleanup(func() { must(t, n.Kill()) })
	}
	start(t, nodes...)
	first := map[string]reply{}
	send := func(prefix string) {
		for _, r := range requests(prefix) {
			r.path = strings.TrimSuffix(r.path, "?all=true") // the old program has no such parameter
			first[r.key] = r.send(t, nodes[1])
		}
	}
	send("early")
	if s.snapshots { // until the log no longer has these requests
		for _, n := range nodes {
			await.True(t, "a snapshot of "+n.ID, func() bool {
				request{method: "POST", path: "groups/filler/counters/n/increase", key: fmt.Sprint(time.Now().UnixNano())}.send(t, nodes[1])
				list, _ := snapshots{dir: filepath.Join(n.DataDir, "snapshots")}.List()
				return len(list) > 1 && float64(list[1].Index) > first["early-last"].body["revision"].(float64)+5
			})
		}
	}
	refused(t, "in use", newer, "migrate", "--data-dir", nodes[0].DataDir)
	must(t, nodes[0].Kill()) // so n1 is behind
	refused(t, "other members still run", newer, "migrate", "--data-dir", nodes[0].DataDir)
	send("late")
	before := read(t, nodes[1])
	unfinished := endUnderLoad(t, s.end, nodes[1:])

	// Choose the node as the manual says.
	last := map[*launch.Node][]uint64{}
	for _, n := range nodes {
		old := files(t, n.DataDir)
		refused(t, "tally migrate --data-dir "+n.DataDir, newer, "serve", "--node-id", n.ID, "--data-dir", n.DataDir, "--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr)
		var result struct{ LastTerm, LastEntry uint64 }
		must(t, json.Unmarshal(run(t, newer, "migrate", "--data-dir", n.DataDir, "--dry-run", "-o", "json"), &result))
		last[n] = []uint64{result.LastTerm, result.LastEntry}
		if !maps.Equal(files(t, n.DataDir), old) {
			t.Errorf("the files of %s have changed", n.ID)
		}
	}
	slices.SortStableFunc(nodes, func(a, b *launch.Node) int { return slices.Compare(last[b], last[a]) })
	run(t, newer, "migrate", "--data-dir", nodes[0].DataDir)
	for i, n := range nodes {
		n.Command = append([]string{newer, "serve", "--node-id", n.ID, "--data-dir", n.DataDir, "--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr}, flags...)
		if i > 0 {
			must(t, os.Rename(n.DataDir, n.DataDir+".old"))
			n.Command = append(n.Command, "--join", nodes[0].PeerAddr)
		}
	}
	start(t, nodes[0])
	start(t, nodes[1:]...)

	for _, r := range unfinished {
		r.send(t, nodes[0])
	}
	for _, n := range nodes {
		for _, r := range slices.Concat(requests("early"), requests("late")) {
			if got, want := r.send(t, n), first[r.key]; !got.replayed || got.status != want.status || !reflect.DeepEqual(got.body, want.body) {
				t.Errorf("%s, retry of %s: got %v, want %v", n.ID, r.key, got, want)
			}
			if got := (request{"POST", "groups/other/counters/n/increase", "", r.key}).send(t, n); got.body["code"] != "idempotency_key_reused" {
				t.Errorf("%s, another request with the key %s: %v", n.ID, r.key, got)
			}
		}
		if after := read(t, n); !reflect.DeepEqual(after, before) {
			t.Errorf("%s has %v, want %v", n.ID, after, before)
		}
		if got := (request{method: "GET", path: "groups/load/counters/n"}).send(t, n); got.body["value"] != float64(len(unfinished)) {
			t.Errorf("%s has counted %d changes as %v", n.ID, len(unfinished), got)
		}
	}
	calls, err := client.New([]string{nodes[2].URL()}, client.WithTimeout(patience))
	must(t, err)
	defer func() { must(t, calls.Close()) }()
	_, err = calls.Set(t.Context(), "late-room", map[string]int64{"likes": 0}, client.IfRevision(uint64(before["late-room"]["modRevision"].(float64))))
	must(t, err)
	await.True(t, "three voters", func() bool {
		return strings.Contains(string(run(t, newer, "-e", nodes[0].HTTPAddr, "status", "-o", "table")), "3 of 3 voters answer")
	})
}

// requests returns changes of every kind, with applied and refused ones, in groups of their own.
func requests(prefix string) []request {
	list := []request{
		{"POST", "batch", `{"operations":[{"op":"set","group":"@-room","counters":{"views":-7,"likes":5}},{"op":"set","group":"@-attic","counters":{"a":1,"ü":2}},
			{"op":"set","group":"@-cellar","counters":{"x":1}},{"op":"set","group":"@-hall","counters":{"a":1,"b":2,"max":9223372036854775807}}]}`, "@-fill"},
		{"POST", "groups/@-room/counters/likes/increase", "", "@-increase"},
		{"POST", "groups/@-room/decrease", `{"counters":{"views":2,"likes":1}}`, "@-decrease"},
		{"PUT", "groups/@-room/counters/shares", `{"value":3}`, "@-set"},
		{"DELETE", "groups/@-hall/counters?key=none&key=b", "", "@-delete"},
		{"DELETE", "groups/@-attic/counters?all=true", "", "@-clear"},
		{"POST", "batch", `{"operations":[{"op":"increase","group":"@-room","counters":{"views":300}},{"op":"delete","group":"@-cellar","all":true},
			{"op":"decrease","group":"@-room","counters":{"likes":2}}]}`, "@-mixed"},
		{"POST", "groups/@-hall/counters/max/increase", "", "@-overflow"},
		{"PUT", "groups/@-hall/counters", `{"counters":{"z":1,"a":0}}`, "@-last"},
	}
	for i, r := range list {
		fill := strings.NewReplacer("@", prefix).Replace
		list[i] = request{r.method, fill(r.path), fill(r.body), fill(r.key)}
	}
	return list
}

// read returns the groups of requests, with their revisions.
func read(t *testing.T, n *launch.Node) map[string]map[string]any {
	t.Helper()
	groups := map[string]map[string]any{}
	for _, prefix := range []string{"early-", "late-"} {
		for _, name := range []string{"room", "attic", "cellar", "hall"} {
			body := request{method: "GET", path: "groups/" + prefix + name + "/counters?int64=string"}.send(t, n).body
			delete(body, "revision") // of the node
			groups[prefix+name] = body
		}
	}
	return groups
}

// endUnderLoad ends the nodes while clients increase a counter. It returns all requests that were
// begun, whatever became of them. Their keys are UUIDv7s.
func endUnderLoad(t *testing.T, signal syscall.Signal, nodes []*launch.Node) (begun []request) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var (
		mu       sync.Mutex
		answered atomic.Int64
		running  sync.WaitGroup
	)
	for _, n := range nodes {
		running.Go(func() {
			for sent := 0; ctx.Err() == nil && sent < 200; {
				mu.Lock()
				ms := time.Now().UnixMilli()
				r := request{"POST", "groups/load/counters/n/increase", "", fmt.Sprintf("%08x-%04x-7000-8000-%012x", ms>>16, ms&0xffff, len(begun))}
				begun = append(begun, r)
				mu.Unlock()
				if _, err := r.try(ctx, n); err != nil {
					return
				}
				sent++
				answered.Add(1)
			}
		})
	}
	await.True(t, "some changes", func() bool { return answered.Load() >= 10 })
	for _, n := range nodes {
		must(t, n.Process.Signal(signal))
	}
	for _, n := range nodes {
		_, err := n.Process.Wait(patience)
		must(t, err)
	}
	cancel()
	running.Wait()
	return begun
}

type request struct{ method, path, body, key string }

type reply struct {
	status   int
	replayed bool
	body     map[string]any
}

// send repeats the request until the cluster has decided it.
func (r request) send(t *testing.T, n *launch.Node) (got reply) {
	t.Helper()
	await.True(t, fmt.Sprint("an answer to ", r), func() bool {
		var err error
		got, err = r.try(t.Context(), n)
		return err == nil && got.status < 500
	})
	return got
}

func (r request) try(ctx context.Context, n *launch.Node) (got reply, err error) {
	call, err := http.NewRequestWithContext(ctx, r.method, n.URL()+"/v1/"+r.path, strings.NewReader(r.body))
	if err != nil {
		return got, err
	}
	call.Close = true // the node may be restarted
	if r.body != "" {
		call.Header.Set("Content-Type", "application/json")
	}
	if r.key != "" {
		call.Header.Set("Idempotency-Key", r.key)
	}
	response, err := http.DefaultClient.Do(call)
	if err != nil {
		return got, err
	}
	defer response.Body.Close()
	got = reply{status: response.StatusCode, replayed: response.Header.Get("Idempotent-Replayed") == "true"}
	data, err := io.ReadAll(response.Body)
	if err == nil {
		err = json.Unmarshal(data, &got.body)
	}
	if code, refused := got.body["code"]; refused { // the wording may differ
		got.body = map[string]any{"code": code, "revision": got.body["revision"]}
	}
	// "Delete all" answers with the keys in the old program, and with their number in the current one.
	results, _ := got.body["results"].([]any)
	for _, result := range append(results, got.body) {
		fields, _ := result.(map[string]any)
		group, _ := fields["group"].(string)
		if keys, listed := fields["deleted"].([]any); listed && !strings.HasSuffix(group, "-hall") {
			fields["deletedCount"] = float64(len(keys))
			delete(fields, "deleted")
		}
	}
	return got, err
}

func start(t *testing.T, nodes ...*launch.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, n := range nodes {
		must(t, n.Start())
	}
	for _, n := range nodes {
		must(t, n.AwaitReady(ctx))
	}
}

func run(t *testing.T, program string, args ...string) []byte {
	t.Helper()
	var errors strings.Builder
	command := exec.CommandContext(t.Context(), program, args...)
	command.Stderr = &errors
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s%s", program, args, err, output, &errors)
	}
	return output
}

// refused runs a command that must fail with exit code 1 and a text.
func refused(t *testing.T, want, program string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	command := exec.CommandContext(ctx, program, args...)
	if output, err := command.CombinedOutput(); command.ProcessState.ExitCode() != 1 || !strings.Contains(string(output), want) {
		t.Fatalf("%v: %v, want %q\n%s", args, err, want, output)
	}
}
